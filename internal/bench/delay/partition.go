package delay

import (
	"context"
	"fmt"
	"net"
	"os"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// partition holds back the data of the connections that it cuts, until healed is closed.
type partition struct {
	cuts   func(caller net.Addr) bool
	healed chan struct{}
}

// Isolate cuts a node off from the others until Heal. relays are those of all nodes, and pid is the node's process.
// As in a network that drops packets, no connection breaks: its data and its end arrive after Heal. It needs Linux.
func Isolate(relays []*Relay, node, pid int) error {
	if _, err := testproc.Owns(pid, relays[node].Target); err != nil {
		return fmt.Errorf("delay: finding the connections of node %d: %w", node, err)
	}
	for i, r := range relays {
		r.partition.Store(&partition{healed: make(chan struct{}), cuts: func(caller net.Addr) bool {
			if i == node {
				return true
			}
			dialed, err := testproc.Owns(pid, caller.String())
			if err != nil { // The node has exited.
				fmt.Fprintln(os.Stderr, "delay:", err)
			}
			return dialed
		}})
	}
	return nil
}

// Heal ends the partition that Isolate has made, if any.
func Heal(relays []*Relay) {
	for _, r := range relays {
		if p := r.partition.Swap(nil); p != nil {
			close(p.healed)
		}
	}
}

// barrier returns a function that blocks while a partition cuts a caller's connection, or until ctx is done. That
// function is for one goroutine.
func (r *Relay) barrier(ctx context.Context, caller net.Addr) func() {
	var seen *partition // Finding the caller's process is too slow to repeat for each chunk.
	return func() {
		p := r.partition.Load()
		if p == nil || p == seen {
			return
		}
		seen = p
		if p.cuts(caller) {
			select {
			case <-p.healed:
			case <-ctx.Done():
			}
		}
	}
}
