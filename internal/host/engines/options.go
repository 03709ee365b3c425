package engines

import (
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// Kind has the values of kv.EngineKind.
type Kind string

// The engines.
const (
	BTree  Kind = "btree"
	Pebble Kind = "pebble"
)

// Options are the settings of a Factory. Zero sizes mean the defaults.
type Options struct {
	Kind Kind
	// Dir is the directory of the Pebble database.
	Dir    string
	Logger *slog.Logger
	// Disk, if set, replaces the operating system's files.
	Disk Disk
	// CacheBytes, MemTableBytes, MergeBytes and CacheGrowthBytes are those of pebble.Options.
	CacheBytes, MemTableBytes, MergeBytes, CacheGrowthBytes int64
	// Watches, if set, is the memory for the changes that the machines keep for their watchers. Each may use WatchBytes.
	Watches    *memlimit.Pool
	WatchBytes int
	// Meter, if set, counts the memory of the machines.
	Meter *kvmachine.Meter
}

// Disk is a node's file system that can also hold Pebble's files, as in package kvtest.
type Disk interface {
	// ConfigurePebble makes Pebble use the disk.
	ConfigurePebble(*pebble.Options)
}
