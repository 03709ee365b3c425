package topics_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/raft"
)

const segmentSize = 64 << 10

// replica is a log without a node: everything in it that is flushed counts as committed, up to what
// the test says.
type replica struct {
	opts ledger.Options
	l    *ledger.Ledger

	mu      sync.Mutex
	applied raft.Index
	grown   chan struct{}
}

func ledgerOptions(fsys fs.FS) ledger.Options {
	return ledger.Options{
		FS: fsys, Dir: "group", Identity: ledger.Identity{Group: 1, Incarnation: 1, Node: "n1"},
		SegmentSize: segmentSize, TailBytes: 16 << 10,
	}
}

func createReplica(t require.TestingT, o ledger.Options) *replica {
	boot := raft.Configuration{Members: []raft.Member{{ID: "n1", Address: "a:1", Voter: true}}}
	require.NoError(t, ledger.Create(o, boot))
	return openReplica(t, o)
}

func openReplica(t require.TestingT, o ledger.Options) *replica {
	l, err := ledger.Open(o)
	require.NoError(t, err)
	return &replica{opts: o, l: l, applied: l.BaseID().Index, grown: make(chan struct{})}
}

func (r *replica) Ledger() *ledger.Ledger { return r.l }

func (r *replica) Applied() raft.Index {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.applied
}

func (r *replica) WaitApplied(ctx context.Context, i raft.Index) error {
	for {
		r.mu.Lock()
		applied, grown := r.applied, r.grown
		r.mu.Unlock()
		if applied >= i {
			return nil
		}
		select {
		case <-grown:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// commit makes everything up to an entry committed.
func (r *replica) commit(i raft.Index) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i > r.applied {
		r.applied = i
		close(r.grown)
		r.grown = make(chan struct{})
	}
}

// append appends an entry.
func (r *replica) append(t require.TestingT, term raft.Term, time int64, body []byte) (raft.EntryID, ledger.Placed) {
	id := raft.EntryID{Index: r.l.Last().Index + 1, Term: term}
	p, err := r.l.Append(raft.Entry{ID: id, Kind: raft.KindData, Body: body}, ledger.BodyChecksum(body), time)
	require.NoError(t, err)
	return id, p
}

// flush makes durable what was appended.
func (r *replica) flush(t require.TestingT) {
	if w, ok := r.l.Cut(nil); ok {
		require.NoError(t, r.l.Write(w))
	}
	_, err := r.l.Flush()
	require.NoError(t, err)
}

// body encodes a message as the tests' broker does: topic, queue, offset, keys, payload.
func body(q topics.Queue, offset int64, keys []string, payload int) []byte {
	b := append([]byte{byte(len(q.Topic))}, q.Topic...)
	b = binary.LittleEndian.AppendUint32(b, uint32(q.ID))
	b = binary.LittleEndian.AppendUint64(b, uint64(offset))
	b = append(b, byte(len(keys)))
	for _, k := range keys {
		b = append(append(b, byte(len(k))), k...)
	}
	return append(b, make([]byte, payload)...)
}

// parse is the reverse of body.
func parse(b []byte, m *topics.Message) bool {
	if len(b) == 0 {
		return false
	}
	m.Topic, b = b[1:1+b[0]], b[1+b[0]:]
	m.Queue, m.Offset = int32(binary.LittleEndian.Uint32(b)), int64(binary.LittleEndian.Uint64(b[4:]))
	n := b[12]
	b = b[13:]
	for range n {
		m.Keys = append(m.Keys, b[1:1+b[0]])
		b = b[1+b[0]:]
	}
	return true
}

func indexOptions(r *replica) topics.Options {
	return topics.Options{
		Dir: "topics", FS: r.opts.FS, Log: r, Parse: parse, FileBytes: 64 << 10,
		Logger: slog.New(slog.DiscardHandler), Manual: true,
	}
}

// turn has a manual index do all that there is to do.
func turn(t require.TestingT, x *topics.Index) {
	for {
		more, err := x.Turn()
		require.NoError(t, err)
		if !more {
			return
		}
	}
}

// exampleLog is a log with some entries. It panics where a test would fail.
func exampleLog(dir string, bodies ...string) *replica {
	o := ledgerOptions(fs.OS)
	o.Dir = dir + "/group"
	log := createReplica(panics{}, o)
	for i, b := range bodies {
		log.append(panics{}, 1, int64(i), []byte(b))
	}
	log.flush(panics{})
	log.commit(log.l.Last().Index)
	return log
}

type panics struct{}

func (panics) Errorf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (panics) FailNow()                          {}
