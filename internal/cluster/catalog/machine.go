package catalog

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Factory opens the catalog's Machine, which keeps its state in memory.
type Factory struct {
	// Changed is called after a machine has applied entries. It must not block.
	Changed func()
}

// Open implements statemachine.Factory.
func (f *Factory) Open(statemachine.Place) (statemachine.Machine, error) {
	m := &Machine{changed: f.Changed}
	m.state.Store(&State{})
	return m, nil
}

// Drop implements statemachine.Factory.
func (*Factory) Drop(statemachine.Place) error { return nil }

// Epochs implements statemachine.Factory.
func (*Factory) Epochs(uint64, string) ([]uint64, error) { return nil, nil }

// Machine applies entries that [Entry] has made. The Data of an entry's result is nil, or the error with
// which its last refused command was refused.
type Machine struct {
	changed func()
	applied statemachine.Index
	state   atomic.Pointer[State]
}

// State returns the current state. Any goroutine may call it.
func (m *Machine) State() *State { return m.state.Load() }

// Apply implements statemachine.Machine.
func (m *Machine) Apply(entries []statemachine.Entry, applied statemachine.Index, results []statemachine.Result) error {
	s := m.State().clone()
	for i, e := range entries {
		var commands []Command
		if err := decode(e.Body, func(c *codec.Coder) { codec.Records(c, &commands) }); err != nil {
			return fmt.Errorf("catalog: entry %d: %w", e.Index, err)
		}
		s.Version = uint64(e.Index)
		results[i] = statemachine.Result{}
		for _, c := range commands {
			if err := s.apply(&c, uint64(max(e.Time, 0)/int64(time.Millisecond))); err != nil {
				results[i].Data = err
			}
		}
		s.settle()
	}
	m.applied = applied
	m.state.Store(s)
	m.changed()
	return nil
}

// Applied implements statemachine.Machine.
func (m *Machine) Applied() statemachine.Index { return m.applied }

// Durable implements statemachine.Machine.
func (*Machine) Durable() statemachine.Index { return 0 }

// Flush implements statemachine.Machine.
func (*Machine) Flush() error { return nil }

// Close implements statemachine.Machine.
func (*Machine) Close() error { return nil }

// Image implements statemachine.Machine.
func (m *Machine) Image() (statemachine.Image, error) {
	s := m.State()
	return &snapshot{applied: m.applied, rest: encode(s.format(), s.Code)}, nil
}

// Restore implements statemachine.Machine.
func (m *Machine) Restore(chunks statemachine.ChunkSource) error {
	var all []byte
	for {
		chunk, err := chunks.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		all = append(all, chunk...)
	}
	s := new(State)
	if err := decode(all, s.Code); err != nil {
		return fmt.Errorf("catalog: snapshot: %w", err)
	}
	m.state.Store(s)
	return nil
}

// AppendResult implements statemachine.ResultCodec.
func (*Machine) AppendResult(dst []byte, data any) []byte {
	err, refused := data.(error)
	switch {
	case !refused:
		return dst
	case errors.Is(err, ErrExists):
		return append(dst, 1)
	}
	return append(append(dst, 0), err.Error()...)
}

// DecodeResult implements statemachine.ResultCodec.
func (*Machine) DecodeResult(b []byte) (any, error) {
	switch {
	case len(b) == 0:
		return nil, nil
	case b[0] == 1:
		return ErrExists, nil
	}
	return errors.New(string(b[1:])), nil
}

type snapshot struct {
	applied statemachine.Index
	rest    []byte
}

func (s *snapshot) Applied() statemachine.Index { return s.applied }

func (s *snapshot) Next() ([]byte, error) {
	if len(s.rest) == 0 {
		return nil, io.EOF
	}
	chunk := s.rest[:min(len(s.rest), statemachine.ImageChunkBytes)]
	s.rest = s.rest[len(chunk):]
	return chunk, nil
}

func (*snapshot) Close() error { return nil }
