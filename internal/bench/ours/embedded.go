package ours

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/benchclient"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// embedded calls the members of this process as a library.
type embedded struct {
	seats []*memberSlot
	// leads caches the slot of each group's last known leader, by group number. A nil entry means
	// that it must be looked up.
	leads []atomic.Pointer[memberSlot]
	// readers has each caller's reader of the log, by its number.
	readers sync.Map
}

// embed waits until every group has a leader.
func embed(ctx context.Context, seats []*memberSlot) (*embedded, error) {
	e := &embedded{seats: seats, leads: make([]atomic.Pointer[memberSlot], seats[0].spec.Groups)}
	for i := range e.leads {
		if _, err := e.leader(ctx, i); err != nil {
			return nil, err
		}
	}
	return e, nil
}

// leader returns the replica that leads a group, and waits for one if necessary.
func (e *embedded) leader(ctx context.Context, number int) (group, error) {
	if s := e.leads[number].Load(); s != nil {
		if m := s.local.Load(); m != nil {
			return m.groups[number], nil
		}
	}
	return poll(ctx, func() (group, bool) {
		for _, s := range e.seats {
			if m := s.local.Load(); m != nil && m.groups[number].Role().Ready {
				e.leads[number].Store(s)
				return m.groups[number], true
			}
		}
		return group{}, false
	})
}

// follower returns a follower of group 0, or the leader if there is only one node.
func (e *embedded) follower(ctx context.Context) (group, error) {
	leader, err := e.leader(ctx, 0)
	if err != nil {
		return group{}, err
	}
	for _, s := range e.seats {
		if m := s.local.Load(); m != nil && m.groups[0].Group != leader.Group {
			return m.groups[0], nil
		}
	}
	return leader, nil
}

// Do performs an operation on the leader, and retries on the next leader if leadership changes.
func (e *embedded) Do(ctx context.Context, op *load.Op) (load.Done, error) {
	for {
		g, err := e.leader(ctx, op.Group)
		if err != nil {
			return load.Done{}, err
		}
		done, err := e.at(ctx, g, op)
		if _, elsewhere := errors.AsType[*node.NotLeaderError](err); (!elsewhere && !errors.Is(err, node.ErrClosed)) ||
			ctx.Err() != nil {
			return done, err
		}
		e.leads[op.Group].Store(nil)
	}
}

// at performs an operation on a replica.
func (e *embedded) at(ctx context.Context, g group, op *load.Op) (load.Done, error) {
	switch op.Kind {
	case load.Append, load.AppendLeader, load.Tail, load.LogRead, load.LogGet:
		return e.log(ctx, g, op)
	}
	if g.store == nil {
		return load.Done{}, load.ErrUnsupported
	}
	switch op.Kind {
	case load.Put:
		_, err := g.store.PutWith(ctx, op.Key, op.Value, kv.PutOptions{Lease: kv.LeaseID(op.Lease)})
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	case load.Get:
		return getInto(ctx, g.store, op, kv.Linearizable)
	case load.GetLease:
		return getInto(ctx, g.store, op, kv.Lease)
	case load.GetLocal:
		return getInto(ctx, g.store, op, kv.Local)
	case load.Range:
		return benchclient.Ranged(g.store.Range(ctx, kv.RangeOptions{From: op.Key, Limit: op.Limit}))
	case load.Count:
		r, err := g.store.Range(ctx, kv.RangeOptions{Prefix: op.Key, CountOnly: true})
		return load.Done{Items: r.Count}, err
	case load.DeletePrefix:
		r, err := g.store.DeletePrefix(ctx, op.Key)
		return load.Done{Items: int(r.Deleted)}, err
	case load.Txn:
		_, err := g.store.Txn(ctx, kv.Do(benchclient.Puts(op)...))
		return load.Done{Items: len(op.Keys), Bytes: len(op.Keys) * len(op.Value)}, err
	}
	return load.Done{}, load.ErrUnsupported
}

// getInto reads a key and copies its item into the caller's buffer.
func getInto(ctx context.Context, store *kv.Store, op *load.Op, level kv.ReadLevel) (load.Done, error) {
	r, err := store.GetInto(ctx, op.Buffer, op.Key, kv.GetOptions{Level: level})
	if n := len(r.Item.Key) + len(r.Item.Value); n > cap(op.Buffer) {
		op.Buffer = make([]byte, n)
	}
	if errors.Is(err, kv.ErrNotFound) {
		return load.Done{}, nil
	}
	return load.Done{Items: 1, Bytes: len(r.Item.Value)}, err
}

// log performs a log operation.
func (e *embedded) log(ctx context.Context, g group, op *load.Op) (load.Done, error) {
	switch op.Kind {
	case load.Append:
		_, err := g.Append(ctx, node.AppendOptions{}, op.Value)
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	case load.AppendLeader:
		_, err := g.Append(ctx, node.AppendOptions{Ack: node.AckLeader}, op.Value)
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	case load.Tail:
		return e.tail(ctx, g, op)
	case load.LogGet:
		r, err := g.Record(raft.Index(op.Index + benchclient.FirstEntry))
		return load.Done{Items: 1, Bytes: len(r.Body)}, err
	}
	return e.scan(g, op)
}

// tail appends an entry and waits until it can be read from a follower.
func (e *embedded) tail(ctx context.Context, g group, op *load.Op) (load.Done, error) {
	at, err := g.Append(ctx, node.AppendOptions{}, op.Value)
	if err != nil {
		return load.Done{}, err
	}
	f, err := e.follower(ctx)
	if err != nil {
		return load.Done{}, err
	}
	if err := f.WaitApplied(ctx, at.Index); err != nil {
		return load.Done{}, err
	}
	r, err := f.Record(at.Index)
	return load.Done{Items: 1, Bytes: len(r.Body)}, err
}

// scanner is a caller's reader of a log.
type scanner struct {
	of     *node.Group
	reader *ledger.Reader
	recs   []ledger.Record
}

// scan reads the next entries of the log, in place and verified, with the caller's reader.
func (e *embedded) scan(g group, op *load.Op) (load.Done, error) {
	kept, _ := e.readers.LoadOrStore(op.Worker, &scanner{})
	s := kept.(*scanner)
	from := raft.Index(op.Index + benchclient.FirstEntry)
	if s.of != g.Group {
		s.close()
		s.of, s.reader = g.Group, g.Ledger().Reader(from)
	}
	if s.reader.Index() != from {
		s.reader.Seek(from)
	}
	recs, err := s.reader.Batch(g.Committed(), op.Limit, s.recs[:0])
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return load.Done{}, err
	}
	s.recs = recs
	d := load.Done{Items: len(recs)}
	for i := range recs {
		d.Bytes += len(recs[i].Body)
	}
	return d, nil
}

func (s *scanner) close() {
	if s.reader != nil {
		_ = s.reader.Close() // a reader has nothing to flush
		s.reader = nil
	}
}

// close releases the callers' resources.
func (e *embedded) close() error {
	e.readers.Range(func(_, s any) bool {
		s.(*scanner).close()
		return true
	})
	return nil
}
