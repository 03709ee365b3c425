package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/kv/internal/commitlog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// The types of a log; see package kv/model.
type (
	// Record is a committed entry: its Index, Term, Kind, Position, Time and Body.
	Record = model.Record
	// Appended is the location of an appended entry: its Index, Term, Position and Length, and its Ack.
	Appended = model.Appended
	// Ack selects which nodes must have flushed an entry before an append returns.
	Ack = model.Ack
	// AppendOptions hold the Ack of an append.
	AppendOptions = model.AppendOptions
	// FollowOptions select the entries to read, with From, AllKinds and Term.
	FollowOptions = model.FollowOptions
	// CompactedError reports a removed entry, with the FirstIndex and FirstPosition that the log still has.
	CompactedError = model.CompactedError
)

// The Ack constants select which replicas an append waits for; see [model.Ack]. KindData marks the
// entries that applications append, as opposed to Raft's internal entries.
const (
	AckQuorum = model.AckQuorum
	AckLeader = model.AckLeader
	AckAll    = model.AckAll
	KindData  = model.KindData
)

// Errors of a log; see package kv/model.
var (
	// ErrNoEntry means that the log has no committed entry at the index yet.
	ErrNoEntry = model.ErrNoEntry
	// ErrNoGroup means that the node has no group with this name.
	ErrNoGroup = model.ErrNoGroup
)

// Log is a node's replica of a log. It has the methods of the remote client.Log, except Follow.
// Both types implement model.Log. See docs/guides/logs.md.
//
// A replica that is not the leader forwards appends and trims to the leader. The methods are safe
// for concurrent use and block until they have a result or ctx is done. Don't modify a slice
// argument until the call returns. Slices in results belong to the caller. [Store] describes the
// errors that logs and stores have in common.
type Log struct {
	host     interface{ runningNode() *instance.Node }
	recorder *recorder
	// group is nil if err is set.
	group *replica.Group
	err   error
}

var _ model.Log = (*Log)(nil)

// Log returns the named log. It never returns nil: if the host has no group of that name, the log's
// methods fail with ErrNoGroup. If the group is not a log, they fail with an *InvalidError. If the
// replica is damaged, they fail with the error that describes the damage. Call Log after
// [Host.Open] has returned. After a damaged replica has been repaired, call Log again. While a restore replaces the
// log, its methods fail with ErrGroupDropped or ErrNotReady until Log is called for the new one.
func (h *Host) Log(name string) *Log {
	switch g := h.hosted(name); {
	case g.Group == nil && g.Err == nil && h.isReplacing(name):
		return &Log{err: fmt.Errorf("kv: group %q is being replaced; call Host.Log again: %w", name, ErrNotReady)}
	case g.Name == "":
		return &Log{err: fmt.Errorf("kv: %w: %.256q; add kv.LogGroup to the groups in the options, or call "+
			"Host.CreateGroup", ErrNoGroup, name)}
	case g.Err != nil:
		return &Log{err: g.Err}
	case g.Group == nil:
		return &Log{err: fmt.Errorf("kv: group %q was not open when Host.Log was called", name)}
	case g.Group.Machine() != nil:
		problem := fmt.Sprintf("expected a log, found %q, which is a store or a state machine", name)
		return &Log{err: &InvalidError{Field: "group", Problem: problem}}
	default:
		return &Log{host: h, recorder: h.recorder, group: bridge.Group(g.Group)}
	}
}

// isReplacing reports whether a name has passed to a restored group that belongs on this node.
func (h *Host) isReplacing(name string) bool {
	n := h.runningNode()
	if n == nil {
		return false
	}
	s := n.Loader.State()
	g := s.Named(name)
	return g != nil && !g.Dropped && g.Replaces() != 0 && s.Places(g, n.ID())
}

// CommitLog returns the named log on the node that runs this store. Declare the log in
// Options.Groups. CommitLog never returns nil. If the log is missing or damaged, its methods return
// errors; see [Host.Log].
func (s *Store) CommitLog(name string) *Log {
	if s.host == nil {
		return &Log{err: fmt.Errorf("kv: %w: %.256q; a store from Attach has no logs", ErrNoGroup, name)}
	}
	return s.host.Log(name)
}

// Append appends an entry, and returns its index and position once a majority of the voters has
// flushed the entry to disk. The indexes of your entries are not always consecutive, because Raft's
// internal entries also take indexes.
//
// The maximum size of body is min(SegmentSize/4, 16 MiB) - 64 bytes, where SegmentSize is the size
// of the log's segment files. A larger body fails with ErrTooLarge.
func (l *Log) Append(ctx context.Context, body []byte) (Appended, error) {
	return l.AppendWith(ctx, body, AppendOptions{})
}

// AppendWith is Append with options. The result's Ack field reports the acknowledgement level that
// the entry reached, such as AckQuorum; see [model.Ack].
func (l *Log) AppendWith(ctx context.Context, body []byte, opts AppendOptions) (_ Appended, err error) {
	if l.err != nil {
		return Appended{}, l.err
	}
	c := l.newCall(rpc.VerbAppend)
	c.Begin(ctx, l.recorder.observer, 0)
	defer endCall(&c, l.group.Name(), nil, &err)
	return commitlog.Append(ctx, l.group, opts.Ack, body, c.BeginWrite())
}

// AppendBatch appends consecutive entries and returns their indexes and positions. A batch has 1 to
// 32,768 entries. A batch's size is limited to 16 MiB, including up to 72 bytes of overhead per
// entry. A batch is not atomic: after ErrUncertain the log may have only the batch's first entries.
func (l *Log) AppendBatch(ctx context.Context, bodies [][]byte, opts AppendOptions) (_ []Appended, err error) {
	if l.err != nil {
		return nil, l.err
	}
	c := l.newCall(rpc.VerbAppendBatch)
	c.Begin(ctx, l.recorder.observer, 0)
	defer endCall(&c, l.group.Name(), nil, &err)
	return commitlog.AppendBatch(ctx, l.group, opts.Ack, bodies, c.BeginWrite())
}

// Get returns the committed entry at index, even if it is one of Raft's internal entries. Get needs
// a leader only if this replica does not know yet that the entry is committed, or may have trimmed
// it before a restart. Get fails with ErrNoEntry if index is beyond the end of the log. If the entry
// was trimmed, Get fails with a *CompactedError, which matches ErrCompacted.
func (l *Log) Get(ctx context.Context, index Index) (_ Record, err error) {
	if l.err != nil {
		return Record{}, l.err
	}
	defer l.count(rpc.VerbLogGet, &err)
	err = commitlog.Await(l.group, index, func() error {
		_, err := l.group.Barrier(ctx)
		return err
	})
	if err == nil {
		err = l.group.WaitTrims(ctx, index)
	}
	if err == nil {
		err = l.check(ctx)
	}
	if err != nil {
		return Record{}, err
	}
	record, err := commitlog.Get(l.group, index)
	record.Body = bytes.Clone(record.Body)
	return record, err
}

// check fails if ctx is done or the replica has stopped.
func (l *Log) check(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return l.group.WaitApplied(ctx, 0)
}

// Records follows the log: it yields the committed entries that opts select, in order and each
// exactly once, and then waits for new ones. Each loop over the result begins at opts.From.
//
// The iterator stops after it has yielded an error, such as ctx's error, ErrClosed or *FailedError.
// If the next entry was trimmed, the error is a *CompactedError. ErrRestored means that the entry
// before opts.From was lost when the cluster was restored to an earlier state; see
// [model.FollowOptions.Term]. While this replica is cut off from the other replicas, the loop
// waits. A slow loop delays neither appends nor trims.
func (l *Log) Records(ctx context.Context, opts FollowOptions) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		err := l.err
		if err == nil {
			l.count(rpc.VerbLogFollow, &err)
			err = l.follow(ctx, opts, yield)
		}
		if err != nil {
			yield(Record{}, err)
		}
	}
}

// follow yields entries until there is an error or yield returns false.
func (l *Log) follow(ctx context.Context, opts FollowOptions, yield func(Record, error) bool) error {
	for {
		err := l.followReplica(ctx, &opts, yield)
		if !errors.Is(err, node.ErrNotAdmitted) || ctx.Err() != nil {
			return err
		}
		// The node is starting over. The next cursor checks that the new log has the last entry that was read.
		if _, err := l.group.Barrier(ctx); err != nil {
			return err
		}
		if opts.Term != 0 && opts.From > l.group.Applied()+1 {
			return revisions.Lost("from", fmt.Sprintf("entry %d", opts.From-1))
		}
	}
}

// followReplica is follow until the node starts over. It advances opts.
func (l *Log) followReplica(ctx context.Context, opts *FollowOptions, yield func(Record, error) bool) (err error) {
	log := l.group.Ledger()
	defer func() {
		if err != nil && ctx.Err() == nil && (isLeaderUnknown(l.group.Serving()) || l.group.Ledger() != log) {
			err = node.ErrNotAdmitted // in place of the closed log's error
		}
	}()
	if err := l.host.runningNode().WaitAdmitted(ctx); err != nil {
		return err
	}
	if err := commitlog.CheckStart(ctx, l.host.runningNode(), l.group, opts.From, opts.Term); err != nil {
		return err
	}
	cursor := commitlog.NewCursor(l.group, nil, opts.From, opts.Term, commitlog.BatchBytes)
	wait := func(ctx context.Context, end Index) (bool, error) {
		if l.group.Ledger() != log {
			return false, ErrClosed
		}
		return true, l.group.WaitApplied(ctx, end+1)
	}
	for {
		if err := l.check(ctx); err != nil {
			return err
		}
		records, _, err := cursor.Next(ctx, wait)
		if l.group.Ledger() != log { // The new log's commit index says nothing about the old one's entries.
			return ErrClosed
		}
		for i := range records {
			records[i].Body = bytes.Clone(records[i].Body)
		}
		if err != nil {
			return err
		}
		for _, r := range records {
			if err := ctx.Err(); err != nil {
				return err
			}
			if (opts.AllKinds || r.Kind == KindData) && !yield(r, nil) {
				return nil
			}
			opts.From = r.Index + 1
			opts.Term = r.Term
		}
	}
}

// Trim removes the entries whose index is below first, on all replicas. Once Trim has returned,
// reading those entries on this replica fails with ErrCompacted. Another replica may still return
// them until it has caught up. Disk space is freed in whole segments. If the leader's disk is full,
// Trim fails unless it frees a segment.
//
// Trim fails with ErrNoEntry if first is greater than the last committed index plus 1. Trimming
// what is already trimmed does nothing, so the call can be repeated after ErrUncertain.
func (l *Log) Trim(ctx context.Context, first Index) (err error) {
	if l.err != nil {
		return l.err
	}
	defer l.count(rpc.VerbTrim, &err)
	return l.recorder.administer(ctx, rpc.VerbTrim, l.group.Name(), fmt.Sprintf("below %d", first), func() error {
		return once.Repeat(ctx, func(ctx context.Context) error { return commitlog.Trim(ctx, l.group, first) })
	})
}

// newCall returns the record of a call.
func (l *Log) newCall(verb rpc.Verb) observe.Call {
	return observe.Call{Port: monitor.Embedded, Verb: verb, Counters: l.recorder.monitor.Counters}
}

// count records a call that is not timed.
func (l *Log) count(verb rpc.Verb, err *error) {
	c := l.newCall(verb)
	endCall(&c, l.group.Name(), nil, err)
}
