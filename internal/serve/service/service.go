package service

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
)

// Group is a group as it is on this node at one moment.
type Group struct {
	Name    string
	Replica *replica.Group
	// Store is nil unless it is an open key-value group.
	Store *kv.Store
	// Log is true if it is not a key-value group.
	Log bool
	// Err is why it can't be served: it is unknown, still opening, or failed to open.
	Err error
}

// Options are the settings of a Service.
type Options struct {
	// Lookup returns the group with a name. It must not block.
	Lookup func(name string) Group
	// Users names the store that holds the users of all groups. It is empty if the node has none.
	Users string
	// OtherStores may hold the users instead. All callers are refused while one has authentication enabled.
	OtherStores []string
	// RequireAuth refuses all callers while authentication is not enabled.
	RequireAuth bool
	// Node returns the node, or nil while it is being opened. May be nil.
	Node func() *instance.Node
	// Dir is the node's directory, for usersFile. May be empty.
	Dir string
	// SharesDir is true if another Service writes that file.
	SharesDir bool
	// TLS is true if the node's ports use TLS.
	TLS bool
	// LeaderWait is how long one attempt of a request waits for a leader.
	LeaderWait time.Duration
	// MemoryBudget is the size of Service.Budget in bytes, 0 for the default.
	MemoryBudget int64
	// Monitor counts requests, and knows the health of the groups.
	Monitor *monitor.Monitor
	Logger  *slog.Logger
	// Host has the slow log, the tracer and the audit log. Default: the host of the request's store.
	Host *kv.Host
}

// Service applies the policies of one node. It is safe for concurrent use and has no goroutines.
type Service struct {
	// Budget is the memory for the requests and answers of all ports. A port reserves a request before
	// it reads it, and the store charges the hold in the request's context for what it returns.
	Budget *budget.Budget
	// EtcdConns is the etcd port's share of the node's connections, or 0. It is set before the first request.
	EtcdConns int

	opts     Options
	observer *observe.Observer
	// recorded is the usersRecord in usersFile. sawUsers is whether the store had users at the last
	// check. The file is updated later, if the disk accepts the write.
	recorded atomic.Int32
	sawUsers atomic.Bool
	// recording is held while the file is updated. hurried is set once a request has tried to record users.
	recording sync.Mutex
	hurried   atomic.Bool
	// reachedByStrangers is set once other machines can connect without a certificate, although the node has TLS.
	reachedByStrangers atomic.Bool

	rates    rates
	watches  openCounts
	streams  openCounts
	hasher   *hasher
	warnings rpc.Warnings
	// saltFailedAt is when a login last failed to salt a password. The gate in addSalt guards it.
	saltFailedAt time.Time
}

// New returns a Service.
func New(opts Options) *Service {
	s := &Service{opts: opts, hasher: newHasher(), Budget: budget.New(int(opts.MemoryBudget))}
	s.Budget.FitTo(memlimit.BudgetFor(0).Free)
	s.observer = observerOf(opts.Host)
	opts.Monitor.SetBudget(s.Budget)
	s.recorded.Store(int32(readUsersFile(opts.Dir)))
	return s
}

// Do serves a request: it applies the policies, and runs call if they allow it. call must pass its
// context to the store, and runs again only after an attempt that changed nothing.
func Do[T any](ctx context.Context, s *Service, r *Request, call func(context.Context, Group) (T, error)) (T, error) {
	var result, none T
	var err error
	start, repeats := time.Now(), 0
	g := s.groupOf(r)
	r.Hold = budget.From(ctx)
	s.beginCall(ctx, r, g)
	for again := true; again; {
		err = s.attempt(ctx, r, g, func(ctx context.Context) (err error) {
			result, err = call(ctx, g)
			return err
		})
		switch r.After(s.AccessState(), err) {
		case Repeat:
			repeats++
			err = awaitRepeat(ctx, repeats)
			again = err == nil
		case Recheck:
			again, err = false, s.authorize(ctx, r, g)
		case Finish:
			again, err = r.retry(ctx, g, start, err)
		}
		if again {
			g = s.groupOf(r)
		}
	}
	s.record(r, g, start, err)
	if err != nil {
		return none, err
	}
	return result, nil
}

// A write that is refused because the rights or a lease have changed is repeated promptRepeats times
// at once, and then with pauses, up to maxRepeats times in all.
const (
	promptRepeats = 3
	maxRepeats    = 50
)

// awaitRepeat waits until such a write may be repeated for the nth time. It fails with ctx's error,
// or with rpc.CodeBusy beyond maxRepeats.
func awaitRepeat(ctx context.Context, n int) error {
	if n > maxRepeats {
		return busy("the rights or the leases that the request depends on keep changing; try again later")
	}
	if n > promptRepeats {
		return clock.Sleep(ctx, retryInterval)
	}
	return ctx.Err()
}

func (s *Service) groupOf(r *Request) Group {
	if r.Served != nil {
		return *r.Served
	}
	g := s.opts.Lookup(r.Group)
	if r.GroupID != 0 && g.Replica != nil && g.Replica.ID() != r.GroupID {
		return Absent(r.Group)
	}
	return g
}

// ErrAbsent is the error of a group that is not on this node. Other nodes may have it.
var ErrAbsent = &rpc.Error{Code: rpc.CodeNotFound, Field: rpc.FieldGroup, Problem: "this node has no such group"}

// Absent returns a group that is not on this node. It counts as a log, so that a log's readers may learn where it is.
func Absent(name string) Group { return Group{Name: name, Log: true, Err: ErrAbsent} }

// attempt takes a request through the policies once.
func (s *Service) attempt(ctx context.Context, r *Request, g Group, call func(context.Context) error) (err error) {
	r.call.Enter(observe.Rights)
	if err := s.authorize(ctx, r, g); err != nil {
		return err
	}
	if err := cmp.Or(r.Invalid, s.checkGroup(r, g)); err != nil {
		return err
	}
	if err := r.checkRetention(g); err != nil {
		return err
	}
	if lane, waits := r.lane(g); waits {
		if !r.Hold.Enter(lane) {
			return tooManyStalled(g)
		}
		defer func() { r.Hold.Leave(err == nil) }()
	}
	if err := s.checkLeases(ctx, r, g); err != nil {
		return err
	}
	exempt := r.Who.Embedded || r.Op == OpReportJobs // Metrics must not use up the rate of a program's own requests.
	if !r.charged && !exempt {                       // after the rights check, so that a denied caller consumes no rate
		if err := s.throttle(r, g); err != nil {
			return err
		}
		r.charged = true
	}
	if err := r.call.Admit(); err != nil {
		return err
	}
	r.Session.Allowed = r.allowed
	if r.Session != (session.Write{}) || (r.Op.has(onStore|audited) && r.Writes()) {
		ctx = &writeContext{ctx, r.Session, &r.call}
	}
	if r.Op == OpGrant {
		grant, err := r.allowedGrant()
		if err != nil {
			return err
		}
		ctx = session.WithGrant(ctx, grant)
	}
	return s.route(ctx, r, g, call)
}

// checkGroup fails if the group can't serve the operation.
func (s *Service) checkGroup(r *Request, g Group) error {
	switch {
	case r.Op.has(onCluster) && (r.Group != "" || r.Session.ID != 0): // The right on one group is not enough.
		return rpc.BadRequest(rpc.FieldGroup, "expected no group and no session for %v", r.Op)
	case r.Op.has(onCluster):
		return nil
	case r.Op == OpStatus, r.Op == OpDrain, (r.Op == OpMembers || r.Op == OpExport) && r.Group == "":
		return nil // These are about the node.
	case g.Err != nil:
		return g.Err
	case r.Op.has(onStore) && g.Store == nil:
		return rpc.BadRequest(rpc.FieldGroup, "expected a key-value group for %v, found %q, which is a log",
			r.Op, g.Name)
	case r.Op.has(onLog) && g.Store != nil:
		return rpc.BadRequest(rpc.FieldGroup, "expected a log group to %v, found %q, which is a key-value group",
			r.Op.logAction(), g.Name)
	case r.Op.has(onLog) && g.Replica.Machine() != nil && (r.Op == OpTrim || s.protectsMachine(g)):
		return rpc.BadRequest(rpc.FieldGroup, "expected a log group to %v, found %q, which has a state machine",
			r.Op.logAction(), g.Name)
	}
	return nil
}

// protectsMachine reports whether only a group's own program may propose entries to its machine,
// since one that the machine can't apply stops every replica. The exception, which released programs
// may depend on, is a machine without package fsm that the program itself passes to a server.
func (s *Service) protectsMachine(g Group) bool {
	if h := s.opts.Host; h != nil && h.Group(g.Name) != nil {
		return true
	}
	_, err := fsm.Attach[fsm.Machine](bridge.PublicGroup(g.Replica))
	return err == nil
}

// logAction describes what an operation does with a log.
func (op Op) logAction() string {
	if op == OpTrim {
		return "trim"
	}
	return "append to"
}

// Monitor returns Options.Monitor.
func (s *Service) Monitor() *monitor.Monitor { return s.opts.Monitor }
