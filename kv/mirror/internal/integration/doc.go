// Package integration tests package mirror against kvtest clusters. It has tests only. Beside
// mirror's in-package tests, they would make Go compile the server and kvtest a second time.
package integration
