package clusters

import (
	"encoding/binary"
	"io"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// machines is the statemachine.Factory of machine.
type machines struct{ group *group }

func (f machines) Open(statemachine.Place) (statemachine.Machine, error) {
	return &machine{group: f.group}, nil
}

func (machines) Drop(statemachine.Place) error           { return nil }
func (machines) Epochs(uint64, string) ([]uint64, error) { return nil, nil }

// machine is a state machine that lists its writes in memory.
type machine struct {
	group   *group
	applied statemachine.Index
	entries []entry
}

func (m *machine) Applied() statemachine.Index { return m.applied }
func (*machine) Durable() statemachine.Index   { return 0 }
func (*machine) Flush() error                  { return nil }
func (*machine) Close() error                  { return nil }

// AppendResult and DecodeResult let other nodes forward writes, which have no result.
func (*machine) AppendResult(dst []byte, _ any) []byte { return dst }
func (*machine) DecodeResult([]byte) (any, error)      { return nil, nil }

func (m *machine) Apply(entries []statemachine.Entry, applied statemachine.Index, _ []statemachine.Result) error {
	for _, e := range entries {
		m.entries = append(m.entries, entry{node.Index(e.Index), binary.LittleEndian.Uint64(e.Body)})
	}
	m.applied = applied
	return nil
}

func (m *machine) Image() (statemachine.Image, error) {
	chunk, err := binary.Append(nil, binary.LittleEndian, m.entries)
	s := &snapshot{applied: m.applied, chunk: chunk}
	if m.group != nil {
		s.padding = m.group.padding
	}
	return s, err
}

func (m *machine) Restore(chunks statemachine.ChunkSource) error {
	for {
		chunk, err := chunks.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if len(chunk) == paddingBytes {
			continue
		}
		m.entries = make([]entry, len(chunk)/binary.Size(entry{}))
		if _, err := binary.Decode(chunk, binary.LittleEndian, m.entries); err != nil {
			return err
		}
	}
}

// paddingBytes is the size of a chunk that only makes a snapshot larger. No list of entries has an odd size.
const paddingBytes = slowRate - 1

// snapshot has at most one chunk, after its chunks of padding.
type snapshot struct {
	applied statemachine.Index
	chunk   []byte
	padding int
}

func (s *snapshot) Applied() statemachine.Index { return s.applied }
func (*snapshot) Close() error                  { return nil }

func (s *snapshot) Next() ([]byte, error) {
	if s.padding > 0 {
		s.padding--
		return make([]byte, paddingBytes), nil
	}
	chunk := s.chunk
	s.chunk = nil
	if len(chunk) == 0 {
		return nil, io.EOF
	}
	return chunk, nil
}
