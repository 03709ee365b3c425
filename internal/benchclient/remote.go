package benchclient

import (
	"context"
	"errors"
	"sync"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Remote calls a cluster over its client ports.
type Remote struct {
	clients []*client.Client
	logs    []*client.Log
	// scans has each caller's follower of the log, by its number.
	scans sync.Map
	tail  tail
}

// Dial creates the clients. They connect on first use.
func Dial(opts client.Options, clients int, log string) (*Remote, error) {
	r := &Remote{}
	for range clients {
		c, err := client.Open(opts)
		if err != nil {
			return nil, errors.Join(err, r.Close())
		}
		r.clients, r.logs = append(r.clients, c), append(r.logs, c.Log(log))
	}
	return r, nil
}

// Client returns the client that a worker uses.
func (r *Remote) Client(worker int) *client.Client { return r.clients[worker%len(r.clients)] }

// Do performs an operation.
func (r *Remote) Do(ctx context.Context, op *load.Op) (load.Done, error) {
	if op.Group > 0 {
		return load.Done{}, load.ErrUnsupported
	}
	c := r.Client(op.Worker)
	switch op.Kind {
	case load.Put:
		_, err := c.PutWith(ctx, op.Key, op.Value, client.PutOptions{Lease: model.LeaseID(op.Lease)})
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	case load.Get:
		return Got(c.GetWith(ctx, op.Key, client.GetOptions{}))
	case load.GetLease:
		return Got(c.GetWith(ctx, op.Key, client.GetOptions{Level: client.Lease}))
	case load.GetLocal:
		return Got(c.GetWith(ctx, op.Key, client.GetOptions{Level: client.Local}))
	case load.Range:
		return Ranged(c.Range(ctx, client.RangeOptions{From: op.Key, Limit: op.Limit}))
	case load.Txn:
		_, err := c.Txn(ctx, client.Do(Puts(op)...))
		return load.Done{Items: len(op.Keys), Bytes: len(op.Keys) * len(op.Value)}, err
	}
	return r.log(ctx, r.logs[op.Worker%len(r.logs)], op)
}

// log performs a log operation.
func (r *Remote) log(ctx context.Context, l *client.Log, op *load.Op) (load.Done, error) {
	switch op.Kind {
	case load.Append:
		_, err := l.Append(ctx, op.Value)
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	case load.AppendLeader:
		_, err := l.AppendWith(ctx, op.Value, client.AppendOptions{Ack: model.AckLeader})
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	case load.Tail:
		if err := r.tail.follow(l); err != nil {
			return load.Done{}, err
		}
		at, err := l.Append(ctx, op.Value)
		if err != nil {
			return load.Done{}, err
		}
		return load.Done{Items: 1, Bytes: len(op.Value)}, r.tail.await(ctx, at.Index)
	case load.LogGet:
		rec, err := l.Get(ctx, model.Index(op.Index+FirstEntry))
		return load.Done{Items: 1, Bytes: len(rec.Body)}, err
	case load.LogRead:
		return r.scan(ctx, l, op)
	}
	return load.Done{}, load.ErrUnsupported
}

// stream is a caller's position in a log.
type stream struct {
	follower *client.Follower
	next     uint64
}

// scan continues the caller's stream, or opens one at the requested position.
func (r *Remote) scan(ctx context.Context, l *client.Log, op *load.Op) (load.Done, error) {
	kept, _ := r.scans.LoadOrStore(op.Worker, &stream{})
	s := kept.(*stream)
	if s.follower == nil || s.next != op.Index {
		if s.follower != nil {
			s.follower.Close()
		}
		s.follower, s.next = l.Follow(client.FollowOptions{From: model.Index(op.Index + FirstEntry)}), op.Index
	}
	var d load.Done
	for d.Bytes < op.Limit {
		rec, err := s.follower.Next(ctx)
		if err != nil {
			return load.Done{}, err
		}
		s.next++
		d.Items, d.Bytes = d.Items+1, d.Bytes+len(rec.Body)
	}
	return d, nil
}

// Close disconnects.
func (r *Remote) Close() error {
	r.scans.Range(func(_, s any) bool {
		if f := s.(*stream).follower; f != nil {
			f.Close()
		}
		return true
	})
	r.tail.close()
	var errs []error
	for _, c := range r.clients {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// FirstEntry is the index of the first entry that a caller appends, after the leader's own.
const FirstEntry = 2

// Got converts the result of a get. A missing key is not an error.
func Got(r model.GetResult, err error) (load.Done, error) {
	if errors.Is(err, client.ErrNotFound) {
		return load.Done{}, nil
	}
	return load.Done{Items: 1, Bytes: len(r.Item.Value)}, err
}

// Ranged converts the result of a range read.
func Ranged(r model.RangeResult, err error) (load.Done, error) {
	d := load.Done{Items: len(r.Items)}
	for _, i := range r.Items {
		d.Bytes += len(i.Value)
	}
	return d, err
}

// Puts returns the operations of a transaction workload.
func Puts(op *load.Op) []model.Op {
	out := make([]model.Op, len(op.Keys))
	for i, key := range op.Keys {
		out[i] = model.PutWith(key, op.Value, client.PutOptions{Lease: model.LeaseID(op.Lease)})
	}
	return out
}
