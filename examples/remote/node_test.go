package remote_test

import (
	"errors"
	"log"
	"log/slog"
	"os"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

// startNode starts a node with the groups "kv" and "log" in a temporary directory. It returns the
// address of its client port.
func startNode() (endpoints []string, stop func()) {
	dir, err := os.MkdirTemp("", "ledgerkv-example")
	if err != nil {
		log.Fatal(err)
	}
	const segmentSize = 1 << 16 // small files are quicker to create
	store, err := kv.Open(kv.Options{
		Dir:          dir,
		Logger:       slog.New(slog.DiscardHandler),
		GroupOptions: node.GroupOptions{SegmentSize: segmentSize},
		Logs:         []node.GroupOptions{{ID: 2, Name: "log", SegmentSize: segmentSize}},
		Serve: func(opts node.Options) (kv.Port, error) {
			port, err := server.ClientPort("127.0.0.1:0")(opts)
			if err == nil {
				endpoints = []string{port.Address()}
			}
			return port, err
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	return endpoints, func() {
		if err := errors.Join(store.Close(), os.RemoveAll(dir)); err != nil {
			log.Fatal(err)
		}
	}
}

// connect starts a node and returns a client for it.
func connect() (c *client.Client, stop func()) {
	endpoints, stopNode := startNode()
	c, err := client.Open(client.Options{Endpoints: endpoints})
	if err != nil {
		log.Fatal(err)
	}
	return c, func() {
		c.Close()
		stopNode()
	}
}
