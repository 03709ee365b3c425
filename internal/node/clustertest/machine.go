package clustertest

import (
	"encoding/binary"
	"io"
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Tally is a machine in memory that keeps every body in order; an entry's result is how many there
// are.
type Tally struct {
	mu      sync.Mutex
	bodies  [][]byte
	applied statemachine.Index
}

// Apply keeps the bodies of the entries.
func (t *Tally) Apply(entries []statemachine.Entry, applied statemachine.Index, results []statemachine.Result) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, e := range entries {
		t.bodies = append(t.bodies, append([]byte(nil), e.Body...))
		results[i].Value = uint64(len(t.bodies))
	}
	t.applied = applied
	return nil
}

// Applied returns the index of the last entry that was applied.
func (t *Tally) Applied() statemachine.Index {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.applied
}

// All returns the bodies in order.
func (t *Tally) All() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []string
	for _, b := range t.bodies {
		all = append(all, string(b))
	}
	return all
}

// Durable returns 0, because nothing is stored.
func (t *Tally) Durable() statemachine.Index { return 0 }

// Flush does nothing.
func (t *Tally) Flush() error { return nil }

// Close does nothing.
func (t *Tally) Close() error { return nil }

// Image returns a snapshot: the applied index, and then one chunk for each body.
func (t *Tally) Image() (statemachine.Image, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return &tallySnapshot{bodies: t.bodies[:len(t.bodies):len(t.bodies)], applied: t.applied, header: true}, nil
}

type tallySnapshot struct {
	bodies  [][]byte
	applied statemachine.Index
	header  bool
}

func (i *tallySnapshot) Applied() statemachine.Index { return i.applied }

func (i *tallySnapshot) Close() error { return nil }

func (i *tallySnapshot) Next() ([]byte, error) {
	if i.header {
		i.header = false
		return binary.LittleEndian.AppendUint64(nil, uint64(i.applied)), nil
	}
	if len(i.bodies) == 0 {
		return nil, io.EOF
	}
	b := i.bodies[0]
	i.bodies = i.bodies[1:]
	return b, nil
}

// Restore reads the chunks of a snapshot.
func (t *Tally) Restore(chunks statemachine.ChunkSource) error {
	head, err := chunks.Next()
	if err != nil {
		return err
	}
	applied := statemachine.Index(binary.LittleEndian.Uint64(head))
	for {
		b, err := chunks.Next()
		if err == io.EOF {
			t.applied = applied
			return nil
		}
		if err != nil {
			return err
		}
		t.bodies = append(t.bodies, append([]byte(nil), b...))
	}
}

// Tallies is the factory of Tally.
type Tallies struct{}

// Open returns an empty machine.
func (Tallies) Open(statemachine.Place) (statemachine.Machine, error) { return &Tally{}, nil }

// Drop does nothing.
func (Tallies) Drop(statemachine.Place) error { return nil }

// Epochs returns none.
func (Tallies) Epochs(uint64, string) ([]uint64, error) { return nil, nil }
