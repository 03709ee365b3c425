package enginetest

import "github.com/ledgerkv/ledgerkv/statemachine"

// Fold simulates an engine that holds its commits back, and stores them without the history that has expired since. It
// makes the fewest batches durable that include the entry at index, or all of them. The durable state gets the newest
// compacted revision, as far as its own revision allows. Fold reports whether that has raised it.
func (m *Model) Fold(index statemachine.Index) (ahead bool) {
	c, err := m.lock()
	defer c.mu.Unlock()
	if err != nil {
		return false
	}
	last := 0
	for last < len(c.boundaries)-1 && c.boundaries[last].applied < index {
		last++
	}
	compacted := min(c.newest().compacted, c.boundaries[last].revision)
	ahead = compacted > c.boundaries[last].compacted
	for i := last; i < len(c.boundaries); i++ {
		c.boundaries[i].compacted = max(c.boundaries[i].compacted, compacted)
	}
	c.settle(last)
	return ahead
}

// DurableImage is like [Model.Image], for the last durable batch.
func (m *Model) DurableImage() (statemachine.Image, error) {
	c, err := m.rlock()
	defer c.mu.RUnlock()
	if err != nil {
		return nil, err
	}
	return c.imageAt(c.boundaries[0]), nil
}

// loseHeld is Crash to the last durable batch.
func (m *Model) loseHeld() *Model {
	c, _ := m.lock()
	defer c.mu.Unlock()
	return c.fallBack(0)
}
