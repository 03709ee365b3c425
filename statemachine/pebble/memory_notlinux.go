//go:build !linux

package pebble

func preferHugePages([]uint64) {}
