// Package web holds the parts that all pages of the admin port share: the frame with its style and
// navigation, the security headers, and the formatting of numbers.
package web
