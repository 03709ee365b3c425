// Package vfs declares the file system interface through which packages node, ledger (the Raft log)
// and snapshot access their files.
//
// In an options struct, a nil FS means the operating system's file system. Implement FS only to
// observe or replace the disk in a test. Package kv/kvtest already runs clusters on in-memory disks
// that can lose power or fill up. In this package's comments, fs.ErrExist and fs.ErrNotExist refer
// to the errors of package io/fs.
package vfs
