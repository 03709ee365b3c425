package process

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// Limits override settings of the nodes, so that a test reaches with little data what normally
// takes much. Sizes are in bytes; 0 is the node's default (docs/reference/configuration.md).
type Limits struct {
	// SegmentSize and KeepBytes are those of both groups.
	SegmentSize, KeepBytes uint64
	// ImageEveryEntries applies to the store. Snapshots triggered by the log's size get rarer as
	// the store grows.
	ImageEveryEntries uint64
	// ImageBytesPerSecond limits the rate at which a node sends snapshots.
	ImageBytesPerSecond int64
}

// configure writes where the node listens, and limits, into its configuration file.
func (n *Node) configure(limits Limits) error {
	path := filepath.Join(n.Dir, "config.json")
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var config map[string]any
	if err := json.Unmarshal(data, &config); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	_, port, err := net.SplitHostPort(n.Peer)
	if err != nil {
		return err
	}
	config["peer"] = net.JoinHostPort("0.0.0.0", port) // so that it advertises its proxy, not this address
	groups, _ := config["groups"].([]any)
	for _, g := range groups {
		g, _ := g.(map[string]any)
		set(g, "segment_size", limits.SegmentSize)
		set(g, "keep_bytes", limits.KeepBytes)
		if g["name"] == StoreGroup {
			set(g, "snapshot_every_entries", limits.ImageEveryEntries)
		}
	}
	if limits.ImageBytesPerSecond != 0 {
		config["limits"] = map[string]any{"snapshot_bytes_per_second": limits.ImageBytesPerSecond}
	}
	if data, err = json.MarshalIndent(config, "", "  "); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

func set(settings map[string]any, name string, value uint64) {
	if value != 0 {
		settings[name] = value
	}
}

// reserve returns n addresses that belong to the cluster until it is closed.
func (c *Cluster) reserve(n int) ([]string, error) {
	r, err := testproc.Reserve(n)
	if err != nil {
		return nil, err
	}
	c.ports = append(c.ports, r)
	var addresses []string
	for i := range n {
		addresses = append(addresses, testproc.Loopback(r.First+i))
	}
	return addresses, nil
}
