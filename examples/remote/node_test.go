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
	logGroup := kv.LogGroup(2, "log")
	logGroup.SegmentSize = segmentSize
	store, err := kv.Open(kv.Options{
		Dir:          dir,
		Logger:       slog.New(slog.DiscardHandler),
		GroupOptions: node.GroupOptions{SegmentSize: segmentSize},
		Groups:       []kv.GroupOptions{logGroup},
		Frontends:    []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0"})},
	})
	if err != nil {
		log.Fatal(err)
	}
	return []string{store.Host().Addr("client")}, func() {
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
