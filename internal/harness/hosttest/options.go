package hosttest

import (
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// InMemory returns the options of a single node with a store and a log on a simulated disk.
func InMemory(d *disk.Disk) kv.HostOptions {
	store, log := kv.StoreGroup(1, "kv"), kv.LogGroup(2, "events")
	store.SegmentSize, log.SegmentSize = 1<<16, 1<<16
	return kv.HostOptions{
		Node:   node.Options{Dir: "data", FS: d, Owners: 1, Logger: slog.New(slog.DiscardHandler)},
		Groups: []kv.GroupOptions{store, log},
	}
}

// AsOpen returns the same settings as InMemory for kv.Open.
func AsOpen(d *disk.Disk) kv.Options {
	h := InMemory(d)
	return kv.Options{
		Dir: "data", Logger: h.Node.Logger, NodeOptions: node.Options{FS: d, Owners: 1},
		GroupOptions: node.GroupOptions{SegmentSize: 1 << 16}, Groups: h.Groups[1:],
	}
}

// WithShortLog returns the options of a node that trims its log soon.
func WithShortLog(d *disk.Disk) kv.HostOptions {
	opts := InMemory(d)
	g := &opts.Groups[0]
	g.SegmentSize = 1 << 16
	g.ImageEveryEntries = 20
	g.KeepBytes = 1
	return opts
}
