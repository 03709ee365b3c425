// Package browser has the tests of the cluster page in Chromium, while nodes of a real cluster are
// killed. They are a module of their own, so that nobody else has their dependencies.
package browser
