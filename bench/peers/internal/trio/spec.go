package trio

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// Spec says which node of a cluster to open, and how. A node in a process of its own gets it as a
// line of JSON.
type Spec struct {
	// Node is the node's number, from 0.
	Node int `json:"node"`
	// Dir is the node's data directory. Existing data in it is reopened.
	Dir string `json:"dir"`
	// Addresses are those of all nodes, by node and then by purpose, as "127.0.0.1:port".
	// They stay the same when a cluster is opened again.
	Addresses [][]string `json:"addresses"`
	// Listen is where the node listens for other nodes, which reach it at Address(0). Start sets it. The
	// two differ with Setup.Delay or Setup.Partitions.
	Listen string `json:"listen,omitempty"`
	// Setup is the setup of the whole cluster.
	Setup load.Setup `json:"setup"`
	// Option selects a variant of the peer.
	Option string `json:"option,omitempty"`
}

// Address returns this node's listen address for a purpose.
func (s Spec) Address(purpose int) string { return s.Addresses[s.Node][purpose] }

// Specs returns the specs of a cluster's nodes under setup.Dir, each with one address per purpose.
// The addresses are saved there, so that the same directory yields the same specs, because peers
// persist their addresses.
func Specs(setup load.Setup, nodes, purposes int, option string) ([]Spec, error) {
	addresses, err := keptAddresses(filepath.Join(setup.Dir, "addresses.json"), nodes, purposes)
	if err != nil {
		return nil, fmt.Errorf("trio: the addresses of the cluster in %s: %w", setup.Dir, err)
	}
	specs := make([]Spec, nodes)
	for i := range specs {
		specs[i] = Spec{
			Node: i, Dir: filepath.Join(setup.Dir, fmt.Sprintf("node%d", i)), Addresses: addresses,
			Setup: setup, Option: option,
		}
		if err := os.MkdirAll(specs[i].Dir, 0o755); err != nil {
			return nil, fmt.Errorf("trio: %w", err)
		}
	}
	return specs, nil
}

func keptAddresses(path string, nodes, purposes int) ([][]string, error) {
	kept, err := os.ReadFile(path)
	if err == nil {
		var addresses [][]string
		return addresses, json.Unmarshal(kept, &addresses)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	// RocketMQ's broker also listens two ports below its address and one above.
	const below, span = 2, 4
	ports, err := testproc.Reserve(nodes * purposes * span)
	if err != nil {
		return nil, err
	}
	// The addresses last as long as the directory, which no reservation can.
	defer ports.Release()
	addresses := make([][]string, nodes)
	for i := range nodes * purposes {
		node := i / purposes
		addresses[node] = append(addresses[node], testproc.Loopback(ports.First+i*span+below))
	}
	text, err := json.Marshal(addresses)
	if err != nil {
		return nil, err
	}
	return addresses, os.WriteFile(path, text, 0o644)
}

func parseSpec(line string) (Spec, error) {
	var s Spec
	if err := json.Unmarshal([]byte(line), &s); err != nil {
		return s, fmt.Errorf("trio: expected the spec of a node as JSON: %w", err)
	}
	return s, nil
}
