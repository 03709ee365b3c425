// Package vfs declares the file system interface through which packages node, ledger (the Raft log)
// and snapshot access their files.
//
// In an options struct, such as node.Options, a nil FS means the operating system's file system.
// Implement FS only to observe or replace the disk in a test. To test a cluster with power failures
// or full disks, use package kv/kvtest, which provides in-memory disks. In this package's comments,
// fs.ErrExist and fs.ErrNotExist refer to the errors of package io/fs.
package vfs
