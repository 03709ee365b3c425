package hashiraft

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/table"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// stateMachine is a state machine that also serves gets, from any goroutine.
type stateMachine interface {
	raft.BatchingFSM
	get(op *load.Op) (load.Done, error)
	close() error
}

// machine is the state machine in a Go map. The library calls it from one goroutine, but reads of
// the table are concurrent.
type machine struct {
	table  table.Table
	ignore bool // only the log is measured
}

func (m *machine) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

// ApplyBatch returns an error or nil for each entry, as the library has no other way to report errors.
func (m *machine) ApplyBatch(entries []*raft.Log) []any {
	responses := make([]any, len(entries))
	if m.ignore {
		return responses
	}
	err := m.table.Apply(len(entries), func(i int) []byte {
		if entries[i].Type != raft.LogCommand {
			return nil
		}
		return entries[i].Data
	})
	for i := range responses {
		if err != nil {
			responses[i] = err
		}
	}
	return responses
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) { return snapshot{m.table.Freeze()}, nil }

func (m *machine) Restore(from io.ReadCloser) error {
	return errors.Join(m.table.Restore(from), from.Close())
}

func (m *machine) get(op *load.Op) (load.Done, error) {
	value := m.table.Get(op.Key)
	if value == nil {
		return load.Done{}, nil
	}
	return load.Done{Items: 1, Bytes: len(value)}, nil
}

func (m *machine) close() error { return nil }

type snapshot struct{ table.Frozen }

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := s.WriteTo(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (snapshot) Release() {}
