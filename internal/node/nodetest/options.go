package nodetest

import (
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Options returns the options of n1, the first of up to three initial members, under Options.Manual.
func Options(members int, files fs.FS, clock model.Clock, t transport.Transport) config.Options {
	var peers []model.Peer
	for _, id := range []raft.NodeID{"n1", "n2", "n3"}[:members] {
		peers = append(peers, model.Peer{ID: id, Address: "memory:" + string(id)})
	}
	return config.Options{
		Dir: "data", ID: "n1", Peers: peers, Transport: t, FS: files, Clock: clock,
		Owners: 1, Seed: 1, Manual: true, Logger: slog.New(slog.DiscardHandler),
	}
}

// Log returns the options of a group without a machine, with small segments.
func Log() config.GroupOptions {
	return config.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16}
}
