// Package server starts a store with an etcd port for one test.
package server

import (
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
)

// Run starts a server with an empty store and returns its URL. The server stops when the test ends.
func Run(t testing.TB) string {
	t.Helper()
	silent := slog.New(slog.NewTextHandler(io.Discard, nil))
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: silent})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	port, err := etcd.New(etcd.Options{Store: store, Logger: silent})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- port.Serve(l) }()
	t.Cleanup(func() {
		if err := port.Close(); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return "http://" + l.Addr().String()
}
