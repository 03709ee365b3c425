package sim

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// This file authorizes a user's request on a node as package service does, through its Request
// type. These laws are checked against the model of the access state (rulings.go):
//
//   - a write is executed only if the access state before it allows it, and is refused as outdated
//     only if that state has changed;
//   - a read is allowed by the access state of the data that it returns, or by a later one;
//   - a request is denied only by an access state that has been active since the request arrived.

// admission tracks the authorization of a request on a node.
type admission struct {
	service.Request
	asks userRequest
	// since is the newest version of the access state when the request arrived.
	since int
	known service.Known
	stage admissionStage
	// answer holds the reply to a read while the read is authorized again.
	answer *reply
}

type admissionStage uint8

const (
	deciding            admissionStage = iota
	awaitingAccessState                // waiting for the newest access state
	carriedOut                         // executed, or about to be
)

// request returns the request as a node's service receives it.
func (d *userRequest) request(group int, forward bool) service.Request {
	r := service.Request{
		Caller:  service.Caller{Who: d.who},
		Op:      operationOf[d.verb],
		Group:   groupName(group),
		Forward: forward,
	}
	r.Log, r.Users = group == logAt, group == kvAt
	switch a := d.args.(type) {
	case *rpc.PutArgs:
		r.Key = a.Key
	case *rpc.GetArgs:
		r.Key = a.Key
	case *rpc.SwapArgs:
		r.Key = a.Key
	case *rpc.DeleteArgs:
		r.Key = a.Key
		if a.Range != nil {
			r.Op = service.OpDeleteRange
			r.From, r.To = a.Range.Bounds()
		}
	case *rpc.RangeArgs:
		r.From, r.To = a.Bounds()
	case *rpc.WatchArgs:
		r.From, r.To = model.RangeOptions{From: a.From, To: a.To}.Bounds()
	case *rpc.TxnArgs:
		r.Txn = (*service.StoreTxn)(&a.Txn)
	}
	return r
}

var operationOf = map[rpc.Verb]service.Op{
	rpc.VerbPut: service.OpPut, rpc.VerbGet: service.OpGet, rpc.VerbSwap: service.OpSwap,
	rpc.VerbDelete: service.OpDelete, rpc.VerbRange: service.OpRange, rpc.VerbWatch: service.OpWatch,
	rpc.VerbTxn: service.OpTxn, rpc.VerbCompact: service.OpCompact, rpc.VerbAppend: service.OpAppend,
	rpc.VerbLogGet: service.OpLogGet, rpc.VerbLogFollow: service.OpLogFollow, rpc.VerbGrant: service.OpGrant,
	rpc.VerbRenew: service.OpRenew, rpc.VerbRevoke: service.OpRevoke, rpc.VerbChangeAccess: service.OpChangeAccess,
}

// admit starts to authorize an operation.
func (o *operation) admit(l *host) *admission {
	a := &admission{asks: o.userRequest, since: len(l.world.accessModels) - 1}
	a.Request = o.userRequest.request(o.group, o.anywhere)
	return a
}

// accessState returns the access state that the node has applied, as kv/server does.
func (l *host) accessState() *access.State {
	if g := l.groups[kvAt]; g.Role().Err == nil && g.Serving() == nil {
		return kvmachine.AccessOf(g)
	}
	return nil
}

// users returns what the node knows about users.
func (l *host) users() service.Known {
	k := service.Known{State: l.accessState(), CaughtUp: l.caughtUp}
	if k.State != nil && k.CaughtUp && l.world.random.IntN(4) == 0 { // the node updates its note now and then
		l.hadUsers, l.hadNone = k.State.AuthEnabled(), !k.State.AuthEnabled()
	}
	k.HadUsers, k.HadNone = l.hadUsers, l.hadNone
	return k
}

// advanceAuthorization advances an operation that needs authorization. It reports whether the reply is ready.
func (o *operation) advanceAuthorization(l *host, w *wait) (reply, bool) {
	a := w.admission
	for {
		switch a.stage {
		case awaitingAccessState:
			if _, known, err := w.pending.Poll(); !known {
				return reply{}, false
			} else if err != nil {
				return accessUnknown(err), true
			}
			a.stage, a.known.Newest, l.caughtUp, w.pending = deciding, true, true, nil
		case deciding:
			newest := a.known.Newest
			a.known = l.users()
			a.known.Newest = newest
			reach, denied := a.Decide(a.known)
			if denied != nil {
				l.world.checkDenial(l, o, a, denied)
				return reply{err: denied}, true
			}
			if reach {
				var err error
				if w.pending, err = l.groups[kvAt].SubmitRead(); err != nil {
					return accessUnknown(err), true
				}
				l.world.coverage.add(newestRightsAsked)
				a.stage = awaitingAccessState
				continue
			}
			if a.answer != nil {
				l.world.checkReadAllowed(o, a, a.answer.result)
				return *a.answer, true
			}
			a.stage = carriedOut
			o.startExecution(l, w)
		case carriedOut:
			r, known := o.outcome(l, w)
			if !known {
				return r, false
			}
			switch a.After(l.accessState(), r.err) {
			case service.Repeat:
				l.world.coverage.add(writeOutdated)
				a.stage, a.known, w.pending, w.err, o.sum = deciding, service.Known{}, nil, nil, 0
			case service.Recheck:
				l.world.coverage.add(readLookedAtAgain)
				a.stage, a.known, a.answer = deciding, service.Known{}, &r
			default:
				if o.body == nil && r.err == nil {
					l.world.checkReadAllowed(o, a, r.result)
				}
				return r, true
			}
		}
	}
}

// accessUnknown returns the reply of a node that can't read the newest access state.
func accessUnknown(err error) reply {
	return reply{err: &rpc.Error{
		Code:    rpc.CodeUnavailable,
		Message: fmt.Sprintf("this node can't tell whether that is allowed: %v", err),
	}}
}

// checkDenial checks that a denied request is forbidden by some version of the access state since the
// request arrived.
func (w *World) checkDenial(l *host, o *operation, a *admission, denied *rpc.Error) {
	if denied.Code != rpc.CodeDenied {
		return
	}
	w.coverage.add(requestDenied)
	for _, r := range w.accessModels[a.since:] {
		if !r.allows(&a.asks, groupName(o.group)) {
			return
		}
	}
	w.violate(fmt.Errorf("rights: %s denies a %v (%s), which has been allowed since change %d",
		l.id, &a.asks, denied.Message, a.since))
}

// checkReadAllowed checks that a read is allowed by the access state of the data it returns, or by
// a later one.
func (w *World) checkReadAllowed(o *operation, a *admission, result check.Result) {
	from := 0
	switch r := result.(type) {
	case check.Got:
		from = w.accessVersionAtEntry(node.Index(r.Applied))
	case check.Ranged:
		from = w.accessVersionAtEntry(node.Index(r.Applied))
	case check.TxnDone:
		from = w.accessVersionAtRevision(r.Revision)
	}
	for _, r := range w.accessModels[from:] {
		if r.allows(&a.asks, groupName(o.group)) {
			return
		}
	}
	w.violate(fmt.Errorf("rights: a %v is answered, which has not been allowed since change %d", &a.asks, from))
}

// accessVersionAtEntry returns the version of the access state after an entry that some machine has applied.
func (w *World) accessVersionAtEntry(entry node.Index) int {
	n := len(w.accessModels) - 1
	for n > 0 && w.accessModels[n].entry > entry {
		n--
	}
	return n
}

// accessVersionAtRevision returns the version of the access state when the store reached a revision.
func (w *World) accessVersionAtRevision(revision model.Revision) int {
	n := len(w.accessModels) - 1
	for n > 0 && w.accessModels[n].revision >= revision {
		n--
	}
	return n
}

// author is a user request that proposed an entry.
type author struct {
	userRequest
	edits []edit
	// allowed is the access version that the entry is stamped with, plus one; 0 if it has no stamp.
	// open is set if there were no users when the request arrived.
	allowed uint64
	open    bool
}

// countRefusal counts a refused write by its reason.
func (w *World) countRefusal(refusal *model.InvalidError) {
	switch {
	case errors.Is(refusal, model.ErrQuota):
		w.coverage.add(quotaReached)
	case !errors.Is(refusal, model.ErrAccessChanged):
		w.coverage.add(transactionRefused)
	}
}

// recordAuthor records the request that proposes an entry. Several requests may propose the same body.
func (w *World) recordAuthor(o *operation, a *admission) {
	if o.group != kvAt {
		return
	}
	w.authors[o.sum] = append(w.authors[o.sum],
		author{o.userRequest, o.edits, a.Allowed(), w.accessModels[a.since].open()})
}

// checkEntryAllowed checks the authorization of a store entry when it is first applied, and records
// a change of the access state.
func (w *World) checkEntryAllowed(l *host, e *statemachine.Entry, body uint64, result *statemachine.Result) {
	authors := w.authors[body]
	if len(authors) == 0 {
		return // the embedding program may do anything
	}
	number := len(w.accessModels) - 1
	now, refusal := w.accessModels[number], (*model.InvalidError)(nil)
	if err, refused := result.Data.(error); refused {
		errors.As(err, &refusal)
	}
	if refusal != nil && errors.Is(refusal, model.ErrAccessChanged) &&
		len(authors[0].edits) == 0 && authors[0].allowed == uint64(number)+1 {
		w.violate(fmt.Errorf("rights: %s refuses entry %d as outdated, which change %d allows, the last one",
			l.id, e.Index, number))
	}
	if refusal != nil {
		return
	}
	may := false
	for i := range authors {
		a := &authors[i]
		// A request without a stamp may have been in flight when the first user was added.
		may = may || now.allows(&a.userRequest, kvGroup) || (a.allowed == 0 && a.open)
	}
	if !may {
		w.violate(fmt.Errorf("rights: %s carries out entry %d, a %v, which change %d does not allow",
			l.id, e.Index, &authors[0].userRequest, number))
	}
	if version, changed := result.Data.(kvmachine.AccessVersion); changed {
		if int(version) != number+1 {
			w.violate(fmt.Errorf("rights: entry %d gives version %d of the access state on %s, and is change %d",
				e.Index, version, l.id, number+1))
		}
		w.accessModels = append(w.accessModels,
			now.next(node.Index(e.Index), model.Revision(result.Value), authors[0].edits))
	}
}
