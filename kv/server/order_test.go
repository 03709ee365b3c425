//go:build long

package server

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave/sync"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestEveryOrder(t *testing.T) {
	interleave.Test(t,
		interleave.Case{Name: "a log grows while followers begin to wait for that", Switches: 2, Try: awaitWhileGrowing},
		interleave.Case{Name: "a key changes, and its client wants more, while the watch is served", Switches: 2,
			Try: serveWhileChanged},
	)
}

// watchedKey is a key with the client that watches it.
type watchedKey struct {
	wake func()

	mu sync.Mutex
	// revision is the newest one, given what the watch has taken, told what the client has.
	revision, given, told kv.Revision
	idle, wanted          bool
}

// change changes the key, and wakes the watch if it had found nothing.
func (k *watchedKey) change() {
	k.mu.Lock()
	k.revision++
	idle := k.idle
	k.idle = false
	k.mu.Unlock()
	if idle {
		k.wake()
	}
}

// want has the client ask for parts.
func (k *watchedKey) want() {
	k.mu.Lock()
	k.wanted = true
	k.mu.Unlock()
	k.wake()
}

func (k *watchedKey) Next() (kv.WatchBatch, bool, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.idle = k.given == k.revision
	k.given = k.revision
	return kv.WatchBatch{Revision: k.revision, Events: make([]kv.Event, 1)}, !k.idle, nil
}

func (k *watchedKey) Wanted() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.wanted
}

func (k *watchedKey) Offer(part rpc.Message) (bool, error) {
	k.told = kv.Revision(part.(*rpc.WatchPart).Revision)
	return true, nil
}

func (k *watchedKey) Send(context.Context, rpc.Message) error { return nil }
func (k *watchedKey) ContextErr() error                       { return nil }
func (k *watchedKey) End(error)                               {}
func (k *watchedKey) Report()                                 {}
func (k *watchedKey) Close()                                  {}

// serveWhileChanged: the client is told of the last change without anything else having to happen.
func serveWhileChanged(t *testing.T, together func(...func())) {
	k := &watchedKey{}
	all := &watches{}
	w := &remoteWatch{all: all, call: k, changes: k}
	k.wake = w.wake
	together(k.change, k.want, k.change)
	all.running.Wait()
	require.EqualValues(t, 2, k.told)
}

// growingLog is a log that grows by hand.
type growingLog struct {
	mu      sync.Mutex
	applied node.Index
	changed chan struct{}
}

func (l *growingLog) look() (node.Index, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.applied, l.changed
}

func (l *growingLog) grow() node.Index {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applied++
	close(l.changed)
	l.changed = make(chan struct{})
	return l.applied
}

func (l *growingLog) Applied() node.Index {
	applied, _ := l.look()
	return applied
}

func (l *growingLog) WaitApplied(ctx context.Context, index node.Index) error {
	for {
		applied, changed := l.look()
		if applied >= index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// awaitWhileGrowing: a reader that follows the log is notified at once of an entry that it has not
// seen, although another reader has seen it and is already waiting for the next.
func awaitWhileGrowing(t *testing.T, together func(...func())) {
	log := &growingLog{changed: make(chan struct{})}
	p := &progress{group: log}
	life, end := context.WithCancel(t.Context())
	began := time.Now()
	together(func() {
		grown, err := p.await(t.Context(), life, 0, time.Minute)
		require.NoError(t, err)
		require.True(t, grown)
		require.Zero(t, time.Since(began))
	}, func() {
		grown, err := p.await(t.Context(), life, log.grow(), time.Hour)
		require.NoError(t, err)
		require.False(t, grown)
	})
	end()
	p.running.Wait()
}
