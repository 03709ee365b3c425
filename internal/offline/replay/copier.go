package replay

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// copier opens the machines of a Copy, and counts the bytes that they are given.
type copier struct {
	Factory
	ctx      context.Context
	scratch  *scratch // nil selects Factory
	progress func(bytes int64)
	copied   int64
}

func (c *copier) Open(at statemachine.Place) (statemachine.Machine, error) {
	// A canceled restore looks like a damaged snapshot, after which the next one would be tried.
	if err := c.ctx.Err(); err != nil {
		return nil, err
	}
	if c.scratch != nil {
		m, err := c.scratch.newMachine()
		return countedMachine{m, c}, err
	}
	m, err := c.Factory.Open(at)
	if err != nil {
		return nil, err
	}
	return countedMachine{m.(*kvmachine.Machine), c}, nil
}

func (c *copier) count(bytes int) {
	c.copied += int64(bytes)
	if c.progress != nil {
		c.progress(c.copied)
	}
}

// countedMachine reports its input to a copier.
type countedMachine struct {
	*kvmachine.Machine
	copier *copier
}

func (m countedMachine) Restore(chunks statemachine.ChunkSource) error {
	return m.Machine.Restore(countedChunks{chunks, m.copier})
}

func (m countedMachine) Apply(entries []statemachine.Entry, last statemachine.Index, out []statemachine.Result) error {
	for _, e := range entries {
		m.copier.count(len(e.Body))
	}
	return m.Machine.Apply(entries, last, out)
}

// countedChunks reports chunks to a copier, and ends with its context.
type countedChunks struct {
	chunks statemachine.ChunkSource
	copier *copier
}

func (c countedChunks) Next() ([]byte, error) {
	if err := c.copier.ctx.Err(); err != nil {
		return nil, err
	}
	chunk, err := c.chunks.Next()
	if err == nil {
		c.copier.count(len(chunk))
	}
	return chunk, err
}
