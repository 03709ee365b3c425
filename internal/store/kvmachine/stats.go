package kvmachine

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Stats describes a machine for monitoring. Its fields may be of slightly different moments.
type Stats struct {
	// Keys is the number of live keys, if KeysKnown is set; see CountKeys.
	Keys      uint64
	KeysKnown bool
	// Bytes is the first result of the last call of Machine.Size, or 0 if there is none.
	Bytes uint64
	// Deleted is how many bytes more were deleted than created, since a revision that is not compacted.
	Deleted uint64
	// Written is as for the function Written.
	Written             uint64
	Revision, Compacted model.Revision
	Leases, Watches     uint64
}

// tally holds the numbers in Stats that nothing else tracks. It is not replicated or stored.
type tally struct {
	// netKeys is the number of keys created since the state was loaded, less those deleted. Written
	// by the applier at each commit.
	netKeys atomic.Int64
	// loadedKeys is the number of keys in the loaded state. It is nil until they are counted.
	loadedKeys atomic.Pointer[int64]
	// counting is set while CountKeys runs.
	counting atomic.Bool
	bytes    atomic.Uint64
	watches  atomic.Int64
	// pauseWatches counts those of the watches that wait for the end of the store's pause.
	pauseWatches atomic.Int64
	// deleted is Stats.Deleted, and deleting its value at the next commit. deletedSince is the revision
	// before its first delete. Only the applier uses those two.
	deleted      atomic.Uint64
	deleting     uint64
	deletedSince statemachine.Revision
}

// noteDelete counts the bytes of a key and its value that are deleted after a revision.
func (t *tally) noteDelete(bytes int, revision statemachine.Revision) {
	if t.deleting == 0 {
		t.deletedSince = revision
	}
	t.deleting += uint64(VersionBytes + bytes)
}

// noteCreate counts a new key against the deleted ones.
func (t *tally) noteCreate(bytes uint64) { t.deleting -= min(t.deleting, bytes) }

// reset starts the tally of a state that was just loaded.
func (t *tally) reset(empty bool) {
	t.loadedKeys.Store(nil)
	t.netKeys.Store(0)
	if empty {
		t.loadedKeys.Store(new(int64))
	}
}

// StatsOf returns m's statistics. It reads no keys and does not wait for a running Apply. Safe from
// any goroutine.
func StatsOf(m *Machine) Stats {
	s := Stats{Bytes: m.tally.bytes.Load(), Written: Written(m), Watches: uint64(m.tally.watches.Load())}
	s.Compacted = m.Compacted() // first, so that it is not above the revision
	s.Deleted = m.tally.deleted.Load()
	s.Revision = m.Revision()
	if loaded := m.tally.loadedKeys.Load(); loaded != nil {
		s.Keys, s.KeysKnown = uint64(*loaded+m.tally.netKeys.Load()), true
	}
	m.leases.mu.RLock()
	defer m.leases.mu.RUnlock()
	s.Leases = uint64(len(m.leases.byID))
	return s
}

// countPause is the ratio of the pause after a step of CountKeys to the duration of the step.
const countPause = 3

// CountKeys makes Stats.Keys known for a machine that began with a snapshot or a stored state.
// Neither records the number, so CountKeys reads all keys once, with a quarter of a core. Entries
// are applied meanwhile. It returns at once if the count is known or another call is running. Its
// errors are those of Machine.Range.
func CountKeys(ctx context.Context, m *Machine) error {
	if m.tally.loadedKeys.Load() != nil || m.tally.counting.Swap(true) {
		return nil
	}
	defer m.tally.counting.Store(false)
	select {
	case m.changing <- struct{}{}: // The view and netKeys must be of the same commit.
	case <-ctx.Done():
		return ctx.Err()
	}
	view, err := m.view(model.Latest)
	net := m.tally.netKeys.Load()
	<-m.changing
	if err != nil {
		return err
	}
	m.open.RUnlock()

	var result model.RangeResult
	scan := newScan(view, nil, model.RangeOptions{CountOnly: true}, &result)
	for scan.more && err == nil {
		start := time.Now()
		if err = m.ifOpen(scan.step); err == nil && scan.more {
			err = clock.Sleep(ctx, countPause*time.Since(start))
		}
	}
	if err = errors.Join(err, view.Close()); err == nil {
		m.tally.loadedKeys.Store(new(int64(result.Count) - net))
	}
	return err
}
