package kv_test

import (
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

func TestStartOverWaitsForSpace(t *testing.T) {
	for _, full := range []disk.Fault{
		{Ops: []disk.OpKind{disk.OpMkdir}, Path: "set-aside*", Err: fs.ErrNoSpace},
		{Ops: []disk.OpKind{disk.OpCreate}, Path: "NODE*", Err: fs.ErrNoSpace},
		{Ops: []disk.OpKind{disk.OpCreate}, Path: "GROUP*", Err: fs.ErrNoSpace},
	} {
		runStartOver(t, full.Path, func(t startOverTest) {
			d := disk.New(1)
			h := t.open(kv.BTree, node.Options{Dir: "data", FS: d, Transport: transport.NewNetwork().Transport("n1")})
			t.awaitReady(h)
			store := h.Store("kv")
			free := d.Inject(full)
			kv.StartOver(h)
			time.Sleep(5 * time.Second)
			if h.Ready() == nil {
				t.Fatal("the node is ready on a full disk")
			}
			written := make(chan error, 1)
			go func() { written <- t.put(store, "key") }()
			time.Sleep(2 * time.Second)
			free()
			t.expect(<-written, nil)
			t.awaitReady(h)
		})
	}
}
