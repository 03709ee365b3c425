package client

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Aliases of the log types in package kv/model, which documents them. Package kv uses the same types.
type (
	AppendOptions  = model.AppendOptions
	FollowOptions  = model.FollowOptions
	CompactedError = model.CompactedError
)

// Log is a handle to one of the cluster's logs. A Log is safe for concurrent use. Like kv.Log, it
// implements model.Log.
type Log struct {
	client *Client
	group  string
	id     *atomic.Uint64 // rpc.Target.ID
}

var _ model.Log = (*Log)(nil)

// Log returns the log with the given group name. Once used, the handle stays with that log: after
// [Client.DropGroup] it fails with ErrNoGroup, even if another log gets the name.
func (c *Client) Log(group string) *Log { return &Log{client: c, group: group, id: new(atomic.Uint64)} }

func (l *Log) newRequest(verb rpc.Verb, args, result rpc.Message) request {
	r := newRequest(l.group, verb, args, result)
	r.groupID = l.id
	return r
}

// Append appends an entry and returns once a quorum has it on disk.
func (l *Log) Append(ctx context.Context, body []byte) (model.Appended, error) {
	return l.AppendWith(ctx, body, AppendOptions{})
}

// AppendWith is Append with options. The result's Ack field reports the acknowledgement level that
// the entry reached: on disk at the leader, at a quorum or at all voters.
func (l *Log) AppendWith(ctx context.Context, body []byte, opts AppendOptions) (model.Appended, error) {
	if err := checkSize("entry", MaxRequestBytes, len(body)); err != nil {
		return model.Appended{}, err
	}
	var result rpc.AppendResult
	if err := l.client.do(ctx, l.newRequest(rpc.VerbAppend,
		&rpc.AppendArgs{Body: body, Ack: uint8(opts.Ack)}, &result)); err != nil {
		return model.Appended{}, err
	}
	return model.Appended{
		Index:    model.Index(result.Index),
		Term:     result.Term,
		Position: result.Position,
		Length:   result.Length,
		Ack:      model.Ack(result.Ack),
	}, nil
}

// maxBatchEntries is the maximum number of entries in a call of [Log.AppendBatch].
const maxBatchEntries = rpc.MaxList

// entryOverhead is the size of a batch entry's header and padding.
const entryOverhead = 72

// AppendBatch appends consecutive entries in one request, and returns the index and position of
// each entry. A batch has at most 32,768 entries. Their total size is limited to MaxRequestBytes, counting 72 bytes
// of overhead per entry. The batch is not atomic: after ErrUncertain, the log may contain only the first
// entries of the batch.
func (l *Log) AppendBatch(ctx context.Context, bodies [][]byte, opts AppendOptions) ([]model.Appended, error) {
	if len(bodies) == 0 || len(bodies) > maxBatchEntries {
		return nil, &InvalidError{
			Field:   "entries",
			Problem: fmt.Sprintf("expected 1 to %d, found %d", maxBatchEntries, len(bodies)),
		}
	}
	args, bytes := rpc.AppendBatchArgs{Bodies: make([]rpc.EntryBody, len(bodies)), Ack: uint8(opts.Ack)}, 0
	for i, body := range bodies {
		args.Bodies[i].Body = body
		bytes += len(body) + entryOverhead
	}
	if err := checkSize("entries", MaxRequestBytes, bytes); err != nil {
		return nil, err
	}
	var result rpc.AppendBatchResult
	err := l.client.do(ctx, l.newRequest(rpc.VerbAppendBatch, &args, &result))
	if err != nil {
		return nil, err
	}
	all := make([]model.Appended, len(result.Places))
	for i, at := range result.Places {
		all[i] = model.Appended{
			Index:    model.Index(result.Index) + model.Index(i),
			Term:     result.Term,
			Position: at.Position,
			Length:   at.Length,
			Ack:      model.Ack(result.Ack),
		}
	}
	return all, nil
}

// Get returns a committed entry. It returns a *CompactedError if every reachable node has trimmed
// the entry, and ErrNoEntry if the log has not reached the index.
func (l *Log) Get(ctx context.Context, index model.Index) (model.Record, error) {
	if index == 0 {
		return model.Record{}, &InvalidError{Field: "index", Problem: "expected 1 or more, found 0"}
	}
	var result rpc.Record
	if err := l.client.do(ctx, l.newRequest(rpc.VerbLogGet,
		&rpc.LogGetArgs{Index: uint64(index)}, &result)); err != nil {
		return model.Record{}, err
	}
	return recordFrom(result), nil
}

// Trim removes the entries before the index "first", on all replicas. A replica that has applied
// the trim answers reads of those entries with ErrCompacted. Disk space is freed in whole segments
// (log files). Trim needs the admin right.
//
// Trim fails with ErrNoEntry if "first" is greater than the commit index plus 1. Trimming what is
// already trimmed does nothing, so the call can be repeated after ErrUncertain.
func (l *Log) Trim(ctx context.Context, first model.Index) error {
	r := l.newRequest(rpc.VerbTrim, &rpc.TrimArgs{First: uint64(first)}, &rpc.Empty{})
	r.Repeatable = true
	return l.client.do(ctx, r)
}

func recordFrom(r rpc.Record) model.Record {
	return model.Record{
		Index:    model.Index(r.Index),
		Term:     r.Term,
		Kind:     model.Kind(r.Kind),
		Position: r.Position,
		Time:     time.Unix(0, r.Time),
		Body:     r.Body,
	}
}
