package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file runs Options.MayBootstrap while the node is empty. Its result is a part of foundingVeto.

const (
	// firstCheckTimeout limits the call that Open waits for. A node that is about to join must not wait for long.
	firstCheckTimeout = time.Second
	// The pause between calls grows from the first of these to the second.
	minCheckPause = time.Second
	maxCheckPause = 5 * time.Second
	// checkLifetime is for how long a call's consent counts, in case the next call hangs.
	checkLifetime = 3 * maxCheckPause
	// checkWarningPause is the time between two warnings of a node that keeps waiting.
	checkWarningPause = time.Minute
)

var errNotChecked = errors.New("no new cluster is formed until the archive has answered, as it may hold one")

// bootstrapCheck has the last result of Options.MayBootstrap. Any goroutine may call objection.
type bootstrapCheck struct {
	node *Node
	// last is nil unless the node has opened empty, and has that option.
	last atomic.Pointer[checkResult]
}

type checkResult struct {
	err error
	at  raft.Monotonic
}

// begin makes the first call. It precedes the handshakes, which would be refused without its consent.
func (c *bootstrapCheck) begin(n *Node) {
	c.node = n
	if n.opts.MayBootstrap == nil || !c.isNeeded() {
		return
	}
	c.last.Store(&checkResult{err: errNotChecked})
	ctx, cancel := context.WithTimeout(context.Background(), firstCheckTimeout)
	defer cancel()
	c.call(ctx)
}

// isNeeded reports whether the node may yet form a cluster. One that has taken part in a cluster never does.
func (c *bootstrapCheck) isNeeded() bool {
	ni := &c.node.identity
	return !ni.hasHadCluster() && ni.state() != stateFounder
}

func (c *bootstrapCheck) call(ctx context.Context) {
	n := c.node
	err := fault.Call(func() error { return n.opts.MayBootstrap(ctx) })
	if ctx.Err() == nil {
		c.last.Store(&checkResult{err, n.opts.Clock.Monotonic()})
	}
}

// start repeats the call in the background, for as long as it is needed.
func (c *bootstrapCheck) start() {
	n := c.node
	if c.last.Load() == nil {
		return
	}
	ctx := n.untilClosed()
	n.stopped.Go(func() {
		if c.last.Load().err == errNotChecked {
			c.call(ctx)
		}
		for began := time.Now(); ; {
			pause := min(max(minCheckPause, time.Since(began)/20), maxCheckPause)
			if clock.Sleep(ctx, pause) != nil || !c.isNeeded() {
				return
			}
			c.call(ctx)
		}
	})
	n.stopped.Go(func() { // It is apart from the calls, which may hang.
		for pause := usualJoinTime; clock.Sleep(ctx, pause) == nil && c.isNeeded(); pause = checkWarningPause {
			if err := c.objection(); err != nil {
				n.opts.Logger.Warn("this node is empty, and waits", "reason", err)
			}
		}
	})
}

// objection returns why the node must form no cluster now, or nil. It does not block.
func (c *bootstrapCheck) objection() error {
	last := c.last.Load()
	switch {
	case last == nil || !c.isNeeded():
		return nil
	case last.err == nil && c.node.opts.Clock.Monotonic().Sub(last.at) > checkLifetime:
		return errNotChecked
	}
	return last.err
}

// explain adds the objection, if there is one, to the error of a call that has waited in vain.
func (c *bootstrapCheck) explain(cause error) error {
	if objection := c.objection(); objection != nil {
		return fmt.Errorf("%w: %v", cause, objection)
	}
	return cause
}
