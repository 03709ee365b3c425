// Package s3test runs a real S3 server, "rclone serve s3", on loopback. Tests that use it have the
// build tag drill, and ".ci/check drill" installs the program and runs them.
package s3test
