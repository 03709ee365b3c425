package fsm

import (
	"context"
	"sync"
)

// gate is a readers-writer lock whose writer, the node's applier, never blocks: it is woken instead.
// Reads and the applier take turns, so neither starves. A snapshot counts as a long read, except
// that other reads may pass the waiting applier during it.
type gate struct {
	mu           sync.Mutex
	applying     bool
	snapshotting bool
	readers      int
	// wake is set from a failed tryEnter until the next successful one.
	wake func()
	// waiting reads are admitted together, by closing admitted.
	waiting  int
	admitted chan struct{}
}

// tryEnter takes the lock for the applier. If it returns false, wake is called when the lock is free.
func (g *gate) tryEnter(wake func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.readers > 0 || g.snapshotting {
		g.wake = wake
		return false
	}
	g.applying, g.wake = true, nil
	return true
}

// leave ends the applier's turn or its wait for one, and admits the waiting reads.
func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.applying, g.wake = false, nil
	if g.admitted != nil {
		g.readers += g.waiting
		close(g.admitted)
		g.waiting, g.admitted = 0, nil
	}
}

// beginRead takes the lock for a read. It fails only with ctx's error.
func (g *gate) beginRead(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.applying && (g.wake == nil || g.snapshotting) {
		g.readers++
		return nil
	}
	if g.admitted == nil {
		g.admitted = make(chan struct{})
	}
	g.waiting++
	admitted := g.admitted
	g.mu.Unlock()
	select {
	case <-admitted:
	case <-ctx.Done():
	}
	g.mu.Lock()
	if g.admitted == admitted { // not admitted yet
		g.waiting--
		return ctx.Err()
	}
	return nil
}

func (g *gate) endRead() { g.update(func() { g.readers-- }) }

// setSnapshotting begins or ends a snapshot. Only the applier begins one, during its turn.
func (g *gate) setSnapshotting(on bool) { g.update(func() { g.snapshotting = on }) }

// update makes a change under the mutex, and wakes the applier if it can enter now.
func (g *gate) update(change func()) {
	g.mu.Lock()
	change()
	wake, free := g.wake, g.readers == 0 && !g.snapshotting
	g.mu.Unlock()
	if wake != nil && free {
		wake()
	}
}
