package service

import (
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// Caller identifies the sender of a request, and the port at which it arrived.
type Caller struct {
	Port monitor.Port
	Who  rpc.Credentials
	// Address is the client's, for the log. May be empty.
	Address string
	// Process is what a client of the client port says about itself. May be nil.
	Process *rpc.Process
}

// Request is what the policies need to know of a request. A port fills in the fields that its Op
// has. A Request belongs to one goroutine and is used for one call of Do.
type Request struct {
	Caller
	Op    Op
	Group string
	// GroupID, if not 0, is the ID that the group must have.
	GroupID node.GroupID
	// Served, if not nil, is the group itself, for a port that serves only one. Options.Lookup may
	// know it under another name, or not at all.
	Served *Group
	// Invalid is why the port could not decode or validate the request. Do returns it to any user.
	Invalid error

	// Key and Value are those of a get, put, delete or swap. For OpReportJobs, Key is the consumer's prefix.
	Key, Value []byte
	// From and To bound the keys [From, To) of a range or a watch. A nil To means no upper bound.
	From, To []byte
	// Txn is a transaction, or another operation that the port runs as one. It replaces the above.
	Txn Txn
	// Stream is the stream to read, or the prefix of those to list.
	Stream string
	// Cursors name the streams to wait for.
	Cursors []model.StreamCursor
	// Lease is the lease that is attached, revoked or inspected, and Leases are those to renew.
	Lease  model.LeaseID
	Leases []model.LeaseID
	// Entries and EntryBytes are the number and total size of the entries to append to a log.
	Entries, EntryBytes int
	// Session is set for a write of a session.
	Session session.Write
	// Grant is what the caller of OpGrant asks for.
	Grant session.Grant

	// Level, if not nil, is what the replica has to reach before the call, which then reads locally.
	Level *model.ReadLevel
	// ReadRevision is the revision that a get or range asks for.
	ReadRevision model.Revision
	// AnyReplica lets a follower serve a read of any level.
	AnyReplica bool
	// Forward lets a follower serve reads and forward writes to the leader.
	Forward bool
	// RetryFor is how long Do repeats the request while the node has no leader or is behind. It is
	// for clients that don't retry by themselves.
	RetryFor time.Duration
	// Lasts is set for a step of a long request, such as a wait for a lock. Canceling it is no error.
	Lasts bool

	// Hold is the request's memory, or nil. Do takes it from its context.
	Hold *budget.Hold
	// Change describes what an audited operation changed. The call sets it.
	Change string
	// Granted is the lease of OpGrant. The call sets it.
	Granted model.LeaseID
	// Waited is set by a call that has waited for messages. Its duration is not a latency.
	Waited bool

	needs []rights.Need
	// charged: the quotas have counted the request.
	charged bool
	call    observe.Call
	decision
}

// Txn is a transaction in any protocol's form.
type Txn interface {
	// ReadOnly reports whether neither branch writes.
	ReadOnly() bool
	// AppendNeeds appends the needs of the comparisons and of both branches: which branch is taken
	// reveals what the comparisons found.
	AppendNeeds([]rights.Need) []rights.Need
}

// Writes reports whether the request may change something.
func (r *Request) Writes() bool {
	return r.Op.has(write) && (r.Txn == nil || !r.Txn.ReadOnly())
}

// Needs returns the rights and leases that the request needs. The slice must not be modified.
func (r *Request) Needs() []rights.Need {
	if r.needs != nil {
		return r.needs
	}
	right := operations[r.Op].right
	switch op := r.Op; {
	case r.Invalid != nil:
		return nil
	case r.Txn != nil:
		r.needs = r.Txn.AppendNeeds(nil)
	case op == OpGet, op == OpDelete, op == OpReportJobs:
		r.needs = append(r.needs, rights.OnKey(right, r.Key))
	case op == OpPut:
		r.needs = append(r.needs, rights.ToPut(r.Key, r.Value, r.Lease))
	case op == OpSwap: // It returns the current value.
		r.needs = append(r.needs, rights.OnKey(access.Read, r.Key), rights.ToPut(r.Key, r.Value, 0))
	case op == OpRange, op == OpWatch, op == OpDeleteRange, op == OpUsage:
		r.needs = append(r.needs, rights.OnRange(right, r.From, r.To))
	case op == OpReadStream:
		r.needs = append(r.needs, rights.OnStream(right, r.Stream))
	case op == OpWaitStreams:
		r.needs = make([]rights.Need, len(r.Cursors))
		for i := range r.Cursors {
			r.needs[i] = rights.OnStream(right, r.Cursors[i].Stream)
		}
	case op == OpListStreams:
		r.needs = append(r.needs, rights.OnStreams(right, r.Stream))
	case (op == OpLogGet || op == OpLogFollow) && !r.Log: // The log of a store has all its keys and secrets.
		r.needs = append(r.needs, rights.Need{Right: access.Admin})
	default:
		r.needs = append(r.needs, rights.Need{Right: right, Lease: r.Lease})
	}
	for _, id := range r.Leases {
		r.needs = append(r.needs, rights.Need{Lease: id})
	}
	return r.needs
}

// StoreTxn is a transaction of the store as a Txn.
type StoreTxn model.Txn

// ReadOnly implements Txn.
func (t *StoreTxn) ReadOnly() bool { return (*model.Txn)(t).ReadOnly() }

// AppendNeeds implements Txn.
func (t *StoreTxn) AppendNeeds(needs []rights.Need) []rights.Need {
	for i := range t.Compares {
		if c := &t.Compares[i]; c.Interval {
			from, to := kvop.CompareBounds(*c)
			needs = append(needs, rights.OnRange(access.Read, from, to))
		} else if c.Target.OnStreams() {
			needs = append(needs, rights.OnStream(access.Read, string(c.Key)))
		} else {
			needs = append(needs, rights.OnKey(access.Read, c.Key))
		}
	}
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			op := &ops[i]
			switch from, to := op.Range.Bounds(); op.Kind {
			case model.OpGet:
				needs = append(needs, rights.OnKey(access.Read, op.Key))
			case model.OpPut:
				needs = append(needs, rights.ToPut(op.Key, op.Value, op.Lease))
			case model.OpAdd: // It returns the sum.
				needs = append(needs, rights.OnKey(access.Read, op.Key), rights.OnKey(access.Write, op.Key))
			case model.OpDelete:
				needs = append(needs, rights.OnKey(access.Write, op.Key))
			case model.OpRange:
				needs = append(needs, rights.OnRange(access.Read, from, to))
			case model.OpDeleteRange:
				needs = append(needs, rights.OnRange(access.Write, from, to))
			case model.OpTxn:
				needs = (*StoreTxn)(op.Txn).AppendNeeds(needs)
			case model.OpAppend:
				need := rights.OnStream(access.Write, op.Stream)
				message := model.Message{Key: op.Key, Headers: op.Headers, Body: op.Value}
				need.Bytes = len(op.Stream) + message.Size() - kvlimit.ItemOverheadBytes
				needs = append(needs, need)
			case model.OpSetRetention, model.OpDeleteStream, model.OpTrimStream:
				needs = append(needs, rights.OnStream(access.Write, op.Stream))
			default: // OpSetDefaultRetention affects all users, and OpNextRevision could exceed a quota.
				needs = append(needs, rights.Need{Right: access.Admin})
			}
		}
	}
	// A reservation adds to the log even if nothing is written. For its spans see Request.Reservable.
	if r := &t.Reservation; r.ID != 0 && (len(r.Spans) > 0 || !slices.ContainsFunc(needs, isWrite)) {
		need := rights.Need{Right: access.Write}
		for _, s := range r.Spans {
			need.Bytes += len(s.From) + len(s.To)
		}
		needs = append(needs, need)
	}
	return needs
}

func isWrite(n rights.Need) bool { return n.Right == access.Write }

// Reservable returns those of a reservation's spans that the caller may write. A user who may only
// read keys must not delay their writers.
func (r *Request) Reservable(spans []model.Span) []model.Span {
	if len(spans) == 0 || !r.tenant(access.Write) {
		return spans
	}
	return slices.DeleteFunc(slices.Clone(spans), func(s model.Span) bool {
		from, to := model.RangeOptions{From: s.From, To: s.To}.Bounds()
		return !r.user.Allows(access.Write, r.Group, from, to)
	})
}

// ChangeAccess is the call of OpChangeAccess; see kv.Store.ChangeAccess.
func (r *Request) ChangeAccess(ctx context.Context, g Group, seen uint64, changes []access.Change) (uint64, error) {
	r.Change = observe.DescribeAccess(kvmachine.AccessOf(g.Replica), changes)
	return g.Store.ChangeAccess(ctx, seen, changes...)
}
