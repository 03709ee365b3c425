// Package space tests how stores live within their memory and their disks, and how long they keep their history. It has
// tests only.
package space
