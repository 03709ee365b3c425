package client_test

import (
	"errors"
	"log"
	"log/slog"
	"os"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// serveMemory starts a node, and returns the address of its client port.
func serveMemory() (address string, stop func()) {
	dir, err := os.MkdirTemp("", "ledgerkv-example")
	if err != nil {
		log.Fatal(err)
	}
	store, err := kv.Open(kv.Options{
		Dir:       dir,
		Logger:    slog.New(slog.DiscardHandler),
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0"})},
	})
	if err != nil {
		log.Fatal(err)
	}
	return store.Host().Addr("client"), func() {
		if err := errors.Join(store.Close(), os.RemoveAll(dir)); err != nil {
			log.Fatal(err)
		}
	}
}
