//go:build !nodriver

package main

// Analyzing the driver takes minutes, so the short form of .ci/check leaves out this file.
import _ "modernc.org/sqlite"
