package replica

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Members returns a copy of the latest membership that this replica knows, which may not be committed yet.
func (g *Group) Members() raft.ConfigurationEntry {
	return cloneEntry(*g.current().r.configuration.Load())
}

func cloneEntry(e raft.ConfigurationEntry) raft.ConfigurationEntry {
	e.Configuration = e.Configuration.Clone()
	return e
}

// ChangeMembers applies changes to the group's membership atomically. It blocks until the resulting configuration is
// committed or ctx is done, and returns that configuration.
func (g *Group) ChangeMembers(
	ctx context.Context, changes []raft.MemberChange, seen *raft.EntryID,
) (raft.ConfigurationEntry, error) {
	g = g.current()
	entry, err := g.changeInSteps(ctx, changes, cloneID(seen))
	takesVote := func(c raft.MemberChange) bool { return c.Kind == raft.RemoveMember || c.Kind == raft.DemoteMember }
	if err == nil && slices.ContainsFunc(changes, takesVote) {
		g.r.Node.authority.AwaitMembers(ctx, g.r)
	}
	return entry, err
}

// CheckMemberChanges returns the error with which [Group.ChangeMembers] would refuse the changes
// now, or nil. It does not change the membership. Like ChangeMembers, it waits while there is no
// leader or another change is under way. The leader may contact the nodes that would be added or
// would be voters.
func (g *Group) CheckMemberChanges(ctx context.Context, changes []raft.MemberChange) error {
	g = g.current()
	_, err := g.requestChange(ctx, changeRequest{changes: changes, checkOnly: true})
	return err
}

// PendingChange is a membership change in progress. Only one goroutine may wait for it.
type PendingChange struct {
	done chan changeOutcome
	stop <-chan struct{}
	wait *outcome.Wait
	// forwarded is the call to the leader, if that is another node. The other fields are nil then.
	forwarded *request.Pending
}

func cloneID(id *raft.EntryID) *raft.EntryID {
	if id == nil {
		return nil
	}
	clone := *id
	return &clone
}

func (g *Group) submitChange(request changeRequest) (*PendingChange, error) {
	if err := g.usable(); err != nil {
		return nil, err
	}
	p := &PendingChange{done: make(chan changeOutcome, 1), stop: g.r.Node.Stop, wait: new(outcome.Wait)}
	request.wait = p.wait
	request.finish = func(out changeOutcome) { p.done <- out }
	g.r.startChange(&request)
	return p, nil
}

// startChange hands a request to the Raft loop. Any goroutine.
func (r *Replica) startChange(request *changeRequest) {
	r.tell(changeMembers{request})
}

// Wait blocks until the outcome of the membership change is known. If ctx is done first, it returns
// ErrUncertain.
func (p *PendingChange) Wait(ctx context.Context) (raft.ConfigurationEntry, error) {
	if p.forwarded != nil {
		out, err := p.forwarded.Wait(ctx)
		entry, _ := out.Result.Data.(raft.ConfigurationEntry)
		return entry, err
	}
	p.wait.Begin(ctx)
	defer p.wait.End()
	select {
	case out := <-p.done:
		return cloneEntry(out.entry), out.err
	case <-ctx.Done():
		return raft.ConfigurationEntry{}, config.Uncertain(ctx.Err())
	case <-p.stop:
		return raft.ConfigurationEntry{}, config.Uncertain(config.ErrClosed)
	}
}

// Poll returns the outcome of the membership change. The second result, known, is false while the
// change is in progress. Do not call Poll again once it has returned the outcome. It never blocks.
func (p *PendingChange) Poll() (entry raft.ConfigurationEntry, known bool, err error) {
	if p.forwarded != nil {
		out, known, err := p.forwarded.Poll()
		entry, _ = out.Result.Data.(raft.ConfigurationEntry)
		return entry, known, err
	}
	select {
	case out := <-p.done:
		return cloneEntry(out.entry), true, out.err
	default:
		return raft.ConfigurationEntry{}, false, nil
	}
}

// changeOutcome is the result of a membership change.
type changeOutcome struct {
	entry raft.ConfigurationEntry
	err   error
}

// changeWait is a membership change that waits for its outcome.
type changeWait struct {
	*changeRequest
	// at is the entry that it was appended at; zero while the core checks it, one change at a time.
	at raft.EntryID
	// held is set if the change has passed its check, and is appended once the leader's Tenure has ended.
	held bool
}

func (w changeWait) checking() bool { return w.at.Index == 0 }

// changeRequest is a caller's request for a membership change.
type changeRequest struct {
	changes []raft.MemberChange
	seen    *raft.EntryID
	// exact: the changes have IDs, never names.
	exact bool
	// checkOnly: the request ends after the check.
	checkOnly bool
	// invite: the leader dials the nodes that are added, and refuses the request until they answer.
	invite bool
	// remote: another node has forwarded the request. wait is that of a local caller, or nil.
	remote bool
	wait   *outcome.Wait
	// recheck, unless nil, may still refuse the change just before it is appended. Raft loop.
	recheck func() error
	// finish receives the outcome, once. It must not block. Raft loop.
	finish func(changeOutcome)
}

// memberChanges carries out changes of a group's members. Raft loop.
type memberChanges struct {
	r      *Replica
	node   *Runtime
	driver coreDriver
	core   *raft.Core
	ledger *ledger.Ledger

	// pending are the changes whose outcome is not known yet.
	pending []changeWait
	// nextHandover is when prepareLastVoter may transfer leadership again, or 0.
	nextHandover raft.Monotonic
}

// begin has the core check a change, or appends it if it needs no check.
func (mc *memberChanges) begin(request *changeRequest) error {
	if failure := mc.r.Failure.Load(); failure != nil {
		return failure
	}
	if !mc.driver.leads() {
		mc.r.wakeIfQuiet()
		return &raft.NotLeaderError{Leader: mc.r.roles.load().Leader}
	}
	if slices.ContainsFunc(mc.pending, changeWait.checking) {
		return raft.ErrConfigurationPending
	}
	if !request.exact {
		request.changes = ResolveNames(mc.currentID, request.changes)
	}
	if request.invite {
		if err := mc.inviteAdded(request.changes); err != nil {
			return err
		}
	}
	if err := mc.prepareNewVoters(request); err != nil {
		return err
	}
	named, err := mc.withDirectories(request.changes)
	if err != nil {
		return err
	}
	checking, err := mc.core.CheckChange(named, request.seen)
	// withDirectories may have put changes before the caller's, which the position must not count.
	var refused *raft.ChangeError
	if errors.As(err, &refused) {
		refused.Position = max(0, refused.Position-(len(named)-len(request.changes)))
	}
	request.changes = named
	switch {
	case errors.Is(err, raft.ErrUnchanged):
		request.finish(changeOutcome{entry: mc.core.Configuration()})
	case err != nil:
		return err
	case checking:
		if mc.r.mayRetain() {
			mc.core.RequireWholeLog()
		}
		mc.pending = append(mc.pending, changeWait{changeRequest: request})
		mc.dialNewVoters(named)
	default:
		return mc.appendChange(request)
	}
	return nil
}

// currentID returns the ID of the node with a name, or None. A node may have rejoined while it was not in this group.
func (mc *memberChanges) currentID(name raft.NodeID) raft.NodeID {
	if m, member := mc.core.Configuration().Configuration.Find(name); member {
		return m.ID
	}
	if s := mc.node.authority.Catalog(); s.Node(s.Resolve(name)).Stays() {
		return s.Resolve(name)
	}
	return raft.None
}

// dialNewVoters connects to the nodes that are to be added as voters and were not invited, so that
// they can answer the check.
func (mc *memberChanges) dialNewVoters(changes []raft.MemberChange) {
	for _, c := range changes {
		if c.Kind == raft.AddVoter && c.Address != "" && !mc.node.Links.IsPeer(c.ID) {
			_ = mc.node.Links.StartInvite(c.ID, c.Address) // if it fails, the check reports the node as silent
		}
	}
}

// proceed appends or refuses the change that is being checked, if the check is over.
func (mc *memberChanges) proceed() {
	i := slices.IndexFunc(mc.pending, changeWait.checking)
	if i < 0 || mc.r.Failed() {
		return
	}
	done, err := mc.checkResult(mc.pending[i])
	if !done {
		return
	}
	request := mc.pending[i].changeRequest
	mc.pending = slices.Delete(mc.pending, i, i+1)
	if err == nil {
		err = mc.checkFormatsOfAdded(request.changes)
	}
	if err == nil && !request.checkOnly {
		err = mc.prepareLastVoter(request.changes)
	}
	if err == nil {
		err = mc.appendChange(request)
	}
	if err != nil {
		request.finish(changeOutcome{err: err})
	}
}

// checkResult reports whether a change has nothing more to wait for, and whether it has failed its check.
func (mc *memberChanges) checkResult(w changeWait) (done bool, err error) {
	if w.held {
		return !mc.driver.hasTenure(), nil
	}
	return mc.core.ChangeChecked()
}

// checkFormatsOfAdded refuses to add a node that does not know the active entry format, which may
// have been raised during the check.
func (mc *memberChanges) checkFormatsOfAdded(changes []raft.MemberChange) error {
	for _, c := range changes {
		_, member := mc.core.Configuration().Configuration.Member(c.ID)
		if !member && (c.Kind == raft.AddLearner || c.Kind == raft.AddVoter) && mc.tooOld(c.ID) != "" {
			return raft.ErrConfigurationPending // a repeated request is refused with the reason
		}
	}
	return nil
}

// appendChange appends a change that has passed its check or needs none.
func (mc *memberChanges) appendChange(request *changeRequest) error {
	if request.checkOnly {
		request.finish(changeOutcome{})
		return nil
	}
	if mc.mustAwaitTenure(request.changes) {
		mc.pending = append(mc.pending, changeWait{changeRequest: request, held: true})
		return nil
	}
	if request.recheck != nil {
		if err := request.recheck(); err != nil {
			return err
		}
	}
	at, err := mc.core.ChangeMembers(request.changes, request.seen)
	if err != nil {
		return err
	}
	mc.pending = append(mc.pending, changeWait{changeRequest: request, at: at})
	mc.driver.takeOutput(nil, nil) // the rest of this turn has to see the new configuration
	return nil
}

// end completes the membership changes whose outcome is certain by now.
func (mc *memberChanges) end(out *raft.Output) {
	kept := mc.pending[:0]
	for _, w := range mc.pending {
		if w.checking() {
			kept = append(kept, w)
		} else if o, known := mc.outcomeAt(w.at, out); known {
			w.finish(o)
		} else {
			kept = append(kept, w)
		}
	}
	clear(mc.pending[len(kept):])
	mc.pending = kept
}

// outcomeAt returns the outcome of a configuration that was appended at an entry, and whether it is
// known. The configuration is certainly lost once another entry is committed at its index, or an
// entry of a later term below it (see request.Waiters).
func (mc *memberChanges) outcomeAt(at raft.EntryID, out *raft.Output) (changeOutcome, bool) {
	if out.Commit < at.Index {
		term, err := mc.ledger.TermAt(out.Commit)
		return changeOutcome{err: &raft.NotLeaderError{Leader: out.Leader}}, err == nil && term > at.Term
	}
	now, err := mc.ledger.BaseAt(at.Index)
	inForce := out.Configuration
	switch {
	case err != nil: // a snapshot has replaced the log
		return changeOutcome{err: config.Uncertain(errReplaced)}, true
	case now.ID != at:
		return changeOutcome{err: &raft.NotLeaderError{Leader: out.Leader}}, true
	case inForce.Configuration.Joint || inForce.ID.Index > out.Commit:
		return changeOutcome{}, false
	}
	return changeOutcome{entry: inForce}, true
}

// abandon ends the wait for every membership change: the replica has stopped, or was
// removed.
func (mc *memberChanges) abandon(why error) {
	for _, w := range mc.pending {
		err := config.Uncertain(why)
		if w.checking() { // it was never appended
			err = why
			if !mc.r.Failed() {
				err = &raft.NotLeaderError{}
			}
		}
		w.finish(changeOutcome{err: err})
	}
	mc.pending = nil
}

// ResolveNames replaces the names in changes with the members' current IDs. A name never resolves
// to an ID that the changes also contain in full, so that a repeated replacement does not remove
// the new member.
func ResolveNames(find func(raft.NodeID) raft.NodeID, changes []raft.MemberChange) []raft.MemberChange {
	resolve := func(name raft.NodeID) raft.NodeID {
		id := find(name)
		if slices.ContainsFunc(changes, func(x raft.MemberChange) bool { return x.ID == id }) {
			return name
		}
		return cmp.Or(id, name)
	}
	resolved := slices.Clone(changes)
	for i, x := range resolved {
		resolved[i].ID, resolved[i].Replaces = resolve(x.ID), resolve(x.Replaces)
	}
	return resolved
}
