package main

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var joins = []operation{
	{name: "join", from: "load", drive: join},
	{name: "join-small-keys", from: "small-keys", drive: join},
	{name: "join-messages", from: "append", drive: join},
	{name: "return-ttl-rows", from: "ttl-rows", drive: joinAndReturn},
	{name: "return-leases", from: "leases", drive: joinAndReturn},
	{name: "return-streams", from: "streams", drive: joinAndReturn},
}

// join adds an empty node, and compares the replicas.
func join(t *trial) error {
	if _, err := t.serveAlone("--allow-join"); err != nil {
		return err
	}
	if _, err := t.catchUp(); err != nil {
		return err
	}
	return offline("compare --timeout 5m")(t)
}

// catchUp starts the second node, and waits until it is ready.
func (t *trial) catchUp() (*process, error) {
	return t.serve("joiner", 2, "--dir", "joiner", "--seeds", peerAddress(1))
}

// joinAndReturn adds a node, and keeps it down until it needs a snapshot in place of its full state.
func joinAndReturn(t *trial) error {
	const shortLog = `{"groups": [
		{"id": 1, "name": "kv", "kind": "kv", "keep_bytes": 1, "snapshot_every_entries": 60},
		{"id": 2, "name": "log", "kind": "log"}]}`
	if err := os.WriteFile(filepath.Join(t.dir, "config.json"), []byte(shortLog), 0o600); err != nil {
		return err
	}
	if _, err := t.serveAlone("--allow-join", "--config", "config.json"); err != nil {
		return err
	}
	joiner, err := t.catchUp()
	if err != nil {
		return err
	}
	if err := offline("member demote n2 --timeout 1m")(t); err != nil {
		return err
	}
	if err := errors.Join(joiner.stop(), t.withClient(growLog)); err != nil {
		return err
	}
	before, err := os.ReadFile(t.logFile())
	if err != nil {
		return err
	}
	if _, err := t.catchUp(); err != nil {
		return err
	}
	after, err := os.ReadFile(t.logFile())
	if err == nil && !bytes.Contains(after[len(before):], []byte("installed a snapshot")) {
		return errors.New("the node has caught up without a snapshot")
	}
	return err
}

// growLog writes entries that change nothing, so that a full store accepts them, until the log's present end is trimmed.
func growLog(t *trial, c *client.Client) error {
	key := []byte("missing")
	txn := model.If(model.Value(key).Equals(make([]byte, 500_000))).Then(model.Delete(key))
	var end model.Index
	for {
		if _, err := c.Txn(t.ctx, txn); err != nil {
			return err
		}
		nodes, err := c.Status(t.ctx)
		if err != nil {
			return err
		}
		server := slices.IndexFunc(nodes, func(n client.NodeStatus) bool { return n.Reachable })
		for _, g := range nodes[server].Groups {
			if g.Name != "kv" {
				continue
			}
			end = cmp.Or(end, g.Commit)
			if g.First > end+1 {
				return nil
			}
		}
		if err := clock.Sleep(t.ctx, 100*time.Millisecond); err != nil { // The server needs time for a snapshot.
			return err
		}
	}
}
