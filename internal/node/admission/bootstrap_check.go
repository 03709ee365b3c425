package admission

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file runs Options.MayBootstrap while the node is empty. Its result is a part of BootstrapVeto.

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

// bootstrapCheck has the last result of Options.MayBootstrap. Any goroutine may read it.
type bootstrapCheck struct {
	node *replica.Runtime
	gate *Gate
	// last is nil unless the node has opened empty, and has that option.
	last atomic.Pointer[checkResult]
}

type checkResult struct {
	err error
	at  raft.Monotonic
}

// BeginBootstrapCheck makes the first call of Options.MayBootstrap. It must precede the handshakes, which would be
// refused without its consent.
func (gate *Gate) BeginBootstrapCheck() {
	c := &gate.check
	if gate.node.Opts.MayBootstrap == nil || !c.isNeeded() {
		return
	}
	c.last.Store(&checkResult{err: errNotChecked})
	ctx, cancel := context.WithTimeout(context.Background(), firstCheckTimeout)
	defer cancel()
	c.call(ctx)
}

// isNeeded reports whether the node may yet form a cluster. One that has taken part in a cluster never does.
func (c *bootstrapCheck) isNeeded() bool {
	gate := c.gate
	return !gate.HasHadCluster() && gate.State() != process.StateFounder
}

func (c *bootstrapCheck) call(ctx context.Context) {
	n := c.node
	err := fault.Call(func() error { return n.Opts.MayBootstrap(ctx) })
	if ctx.Err() == nil {
		c.last.Store(&checkResult{err, n.Opts.Clock.Monotonic()})
	}
}

// RepeatBootstrapCheck calls Options.MayBootstrap in the background, for as long as it is needed.
func (gate *Gate) RepeatBootstrapCheck() {
	n, c := gate.node, &gate.check
	if c.last.Load() == nil {
		return
	}
	ctx := n.UntilClosed()
	n.Background(func() {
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
	n.Background(func() { // It is apart from the calls, which may hang.
		for pause := config.UsualJoinTime; clock.Sleep(ctx, pause) == nil && c.isNeeded(); pause = checkWarningPause {
			if err := gate.BootstrapObjection(); err != nil {
				n.Opts.Logger.Warn("this node is empty, and waits", "reason", err)
			}
		}
	})
}

// BootstrapObjection returns why Options.MayBootstrap lets the node form no cluster now, or nil. It does not block.
func (gate *Gate) BootstrapObjection() error {
	c := &gate.check
	last := c.last.Load()
	switch {
	case last == nil || !c.isNeeded():
		return nil
	case last.err == nil && c.node.Opts.Clock.Monotonic().Sub(last.at) > checkLifetime:
		return errNotChecked
	}
	return last.err
}

// Explain adds the BootstrapObjection, if there is one, to the error of a call that has waited in vain.
func (gate *Gate) Explain(cause error) error {
	if objection := gate.BootstrapObjection(); objection != nil {
		return fmt.Errorf("%w: %v", cause, objection)
	}
	return cause
}
