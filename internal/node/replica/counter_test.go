package replica

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func handStore() config.GroupOptions {
	return config.GroupOptions{ID: 1, Name: "kv", Factory: counters{}, SegmentSize: 1 << 16}
}

// counter is an in-memory machine that counts entries. An entry's result is its index.
type counter struct {
	n       uint64
	applied statemachine.Index
	closed  bool
	fails   bool     // to restore
	full    error    // what a flush fails with
	begun   int      // snapshots
	open    int      // snapshots that are not closed
	ballast [][]byte // filler chunks of a snapshot
	slow    func()   // called for each chunk
}

func (c *counter) Apply(entries []statemachine.Entry, applied statemachine.Index, results []statemachine.Result) error {
	c.n, c.applied = c.n+uint64(len(entries)), applied
	for i := range entries {
		if !entries[i].Unheard {
			results[i].Data = entries[i].Index
		}
	}
	return nil
}

func (c *counter) Applied() statemachine.Index { return c.applied }

func (c *counter) Durable() statemachine.Index { return 0 }

func (c *counter) Flush() error { return c.full }

func (c *counter) Image() (statemachine.Image, error) {
	c.begun++
	c.open++
	chunks := [][]byte{binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, uint64(c.applied)), c.n)}
	return &counterImage{of: c, at: c.applied, chunks: append(chunks, c.ballast...)}, nil
}

func (c *counter) Restore(chunks statemachine.ChunkSource) error {
	if c.fails {
		return errors.New("the device is full")
	}
	b, err := chunks.Next()
	if err != nil {
		return err
	}
	c.applied, c.n = statemachine.Index(binary.LittleEndian.Uint64(b)), binary.LittleEndian.Uint64(b[8:])
	for err == nil {
		_, err = chunks.Next() // ballast
	}
	if err == io.EOF {
		return nil
	}
	return err
}

func (c *counter) Close() error {
	c.closed = true
	return nil
}

type counterImage struct {
	of     *counter
	at     statemachine.Index
	chunks [][]byte
}

func (i *counterImage) Applied() statemachine.Index { return i.at }

func (i *counterImage) Close() error {
	i.of.open--
	return nil
}

func (i *counterImage) Next() (chunk []byte, err error) {
	if i.of.slow != nil {
		i.of.slow()
	}
	if len(i.chunks) == 0 {
		return nil, io.EOF
	}
	chunk, i.chunks = i.chunks[0], i.chunks[1:]
	return chunk, nil
}

// counters opens counters, whose snapshots have ballast, and records them if opened is set. Those
// of a later epoch than the first fail while broken says so.
type counters struct {
	opened  *[]*counter
	broken  *bool
	ballast [][]byte
}

func (f counters) Open(p statemachine.Place) (statemachine.Machine, error) {
	c := &counter{fails: f.broken != nil && *f.broken && p.Epoch > 1, ballast: f.ballast}
	if f.opened != nil {
		*f.opened = append(*f.opened, c)
	}
	return c, nil
}

func (counters) Drop(statemachine.Place) error { return nil }

func (counters) Epochs(uint64, string) ([]uint64, error) { return nil, nil }
