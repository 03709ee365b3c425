package raft

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/raft/internal/quorum"
)

// A configuration takes effect when it is appended. If no majority of its voters can store it, the
// group stops, and no further change can undo that. So a leader can check a change first: it starts
// a heartbeat round and counts only the responses to that round. Earlier contact proves nothing: a
// node may have died a moment ago, and a new or quiet leader treats every peer as recently active.

// checkTimeouts is how long a check waits for responses, in ElectionTimeouts.
const checkTimeouts = 2

// changeCheck is a running check of a membership change.
type changeCheck struct {
	// next is the configuration that the change would append.
	next Configuration
	// stopping is the member of a StopMember check, or None.
	stopping NodeID
	// round is the first heartbeat round of the check, commit the commit index when it began.
	round    uint64
	commit   Index
	deadline Monotonic
	// If wholeLog is set, only voters that have the log up to commit count; see RequireWholeLog.
	wholeLog bool
	// match is each peer's match when the check began.
	match map[NodeID]Index
	// newcomers are the voters of next that are not members yet. They get heartbeats, and no entries.
	// probed is the latest round that they were sent.
	newcomers []*peer
	probed    uint64
}

// voterHealth is what a check has found out about a voter. Higher is better.
type voterHealth uint8

const (
	voterSilent   voterHealth = iota // it has not answered
	voterStuck                       // it lacks committed entries and stores none
	voterFetching                    // it stores entries, but lacks some that the state machine retains
	voterFull                        // it has the log, but no space for more data
	voterStopping                    // it does not count in a StopMember check
	voterHealthy                     // it can store entries
)

// CheckChange starts checking whether the group could still commit entries after a membership
// change. The arguments are those of [Core.ChangeMembers]. For the check to pass, a majority of the
// new voters must respond and be able to store entries. The new voters are all members that would
// vote after the change. CheckChange does not change the membership. Call [Core.ChangeChecked] to
// get the result. Starting another check replaces the running check.
//
// CheckChange returns false if there is nothing to check, because the voters stay the same or a
// change has Force set. CheckChange's errors are those of ChangeMembers. The core does not retain
// the changes slice.
func (c *Core) CheckChange(changes []MemberChange, seen *EntryID) (begun bool, err error) {
	if n := len(changes); n > 0 && changes[n-1].Kind == StopMember {
		if err := c.MayReconfigure(); err != nil {
			return false, err
		}
		c.beginCheck(c.activeConfiguration().Configuration, changes[n-1].ID)
		return true, nil
	}
	next, err := c.nextConfiguration(changes, seen)
	if err != nil {
		return false, err
	}
	forced := slices.ContainsFunc(changes, func(x MemberChange) bool { return x.Force })
	if forced || slices.Equal(next.Voters(), c.activeConfiguration().Configuration.Voters()) {
		return false, nil
	}
	c.beginCheck(next, None)
	return true, nil
}

func (c *Core) beginCheck(next Configuration, stopping NodeID) {
	k := &changeCheck{
		next: next, stopping: stopping, round: c.round + 1, commit: c.commit, match: map[NodeID]Index{},
		deadline: c.now.Add(checkTimeouts * c.cfg.ElectionTimeout),
	}
	for _, p := range c.peers {
		k.match[p.ID] = p.match
	}
	for _, id := range next.Voters() {
		if id != c.cfg.ID && c.peer(id) == nil {
			k.newcomers = append(k.newcomers, &peer{Member: Member{ID: id}})
		}
	}
	c.check = k
	c.recordActivity()
	c.beginRound()
}

// RequireWholeLog adds conditions to the running check of a membership change (see
// [Core.CheckChange]). Use it for a group whose state machine refers to old log entries
// (statemachine.Retainer). A new member can take hours to fetch those entries.
//
// With RequireWholeLog, a voter counts toward the majority only if it has caught up: it must have
// every entry that was committed when the check began. Each learner that the change promotes must
// catch up too. If such a learner is still behind when the check times out, the check fails with a
// [*ChangeError]. RequireWholeLog does nothing unless CheckChange has started a check.
func (c *Core) RequireWholeLog() {
	if c.check != nil {
		c.check.wholeLog = true
	}
}

// promotedTooEarly returns a learner that the checked change would promote without the whole log,
// or nil.
func (c *Core) promotedTooEarly() *peer {
	for _, p := range c.peers {
		if m, _ := c.check.next.Member(p.ID); c.check.wholeLog && m.Voter && !p.Voter && p.match < c.check.commit {
			return p
		}
	}
	return nil
}

// ChangeChecked reports whether the check that CheckChange started has finished. Call ChangeChecked
// after each Step and Tick until done is true. The check passes as soon as a majority of the new
// voters (all members that would vote after the change) has responded and can store entries. If
// more than one voter is added or removed, a majority of the old voters must meet the same
// conditions. [Core.RequireWholeLog] adds further conditions. Once the check has passed, call
// ChangeMembers immediately.
//
// If a required majority is still missing after two ElectionTimeouts, the check fails with an error
// that wraps ErrNoMajority and names the missing voters. ChangeChecked returns a *NotLeaderError if
// this replica is no longer the leader. It returns ErrConfigurationPending if the configuration has
// changed meanwhile, or if no check is running.
//
// A voter without disk space normally does not count toward the majority. However, the change may
// be needed to repair a group that already lacks a majority of voters that can store entries. In
// such a group, voters without disk space count once the two ElectionTimeouts have passed.
func (c *Core) ChangeChecked() (done bool, err error) {
	k := c.check
	switch {
	case c.role != Leader:
		return true, &NotLeaderError{Leader: c.leader}
	case k == nil:
		return true, ErrConfigurationPending
	case c.hasMajority(k.next, voterHealthy) && c.promotedTooEarly() == nil:
	case c.now < max(k.deadline, c.graceUntil):
		return false, nil
	case k.stopping != None:
		err = c.noMajorityError()
	case c.promotedTooEarly() != nil:
		err = &ChangeError{Change: MemberChange{Kind: PromoteMember, ID: c.promotedTooEarly().ID},
			Reason: "it has not fetched the retained log yet; wait until it has caught up, " +
				"or override the check with --force (MemberChange.Force)"}
	case c.hasMajority(c.activeConfiguration().Configuration, voterHealthy) || !c.hasMajority(k.next, voterFull):
		err = c.noMajorityError()
	}
	c.check = nil
	return true, err
}

// hasMajority reports whether a majority of the voters, in each half of a joint configuration, is
// at least this healthy.
func (c *Core) hasMajority(config Configuration, least voterHealth) bool {
	reached := func(voters []NodeID) bool {
		needed := quorum.Majority(len(voters))
		return len(slices.DeleteFunc(voters, func(id NodeID) bool { return c.healthOf(id) < least })) >= needed
	}
	return reached(config.Voters()) && (!config.Joint || reached(config.Outgoing()))
}

// healthOf returns a node's health according to the running check.
func (c *Core) healthOf(id NodeID) voterHealth {
	if c.isStopping(id) {
		return voterStopping
	}
	if id == c.cfg.ID {
		if c.disk.noSpace {
			return voterFull
		}
		return voterHealthy
	}
	k := c.check
	p := c.peer(id)
	if p == nil {
		p = k.newcomer(id)
	}
	switch {
	case p.ackedRound < k.round || !c.recentlyActive(p):
		return voterSilent
	case !k.stores(p):
		return voterStuck
	case k.wholeLog && p.match < k.commit:
		return voterFetching
	case p.noSpace:
		return voterFull
	}
	return voterHealthy
}

// isStopping reports whether a voter is left out of a running StopMember check.
func (c *Core) isStopping(id NodeID) bool {
	switch {
	case c.check.stopping == None:
		return false
	case id == c.check.stopping:
		return true
	case id == c.cfg.ID:
		return c.disk.reportedStalled
	}
	return c.peer(id).declines
}

// stores reports whether a peer that answers heartbeats also stores entries: it has every committed
// entry, or has stored more since the check began. A node may become a voter before it has caught
// up, so a newcomer and a learner that is being sent a snapshot count, too.
func (k *changeCheck) stores(p *peer) bool {
	before, member := k.match[p.ID]
	return !member || p.match >= k.commit || p.match > before || (p.state == Snapshot && !p.Voter)
}

// newcomer returns a voter of the checked configuration that is not a member yet, or nil.
func (k *changeCheck) newcomer(id NodeID) *peer {
	if i := slices.IndexFunc(k.newcomers, func(p *peer) bool { return p.ID == id }); i >= 0 {
		return k.newcomers[i]
	}
	return nil
}

// probeNewcomers sends the latest heartbeat round to the running check's newcomers, once per round.
func (c *Core) probeNewcomers() {
	if c.check.probed == c.round {
		return
	}
	c.check.probed = c.round
	for _, p := range c.check.newcomers {
		c.send(Message{Type: MsgHeartbeat, To: p.ID, Round: c.round, SentAt: c.now})
	}
}

// handleNewcomerResponse handles a response from a node that is not a member.
func (c *Core) handleNewcomerResponse(m *Message) {
	if p := c.check.newcomer(m.From); p != nil && m.Type == MsgHeartbeatResp && m.Round <= c.round {
		p.lastContact, p.ackedRound, p.noSpace = c.now, max(p.ackedRound, m.Round), m.Reject
	}
}

// noMajorityError returns an error that names the voters that have failed the running check.
func (c *Core) noMajorityError() error {
	labels := [...]string{
		voterSilent: "no answer from ", voterStuck: "no entries are stored by ",
		voterFetching: "the retained log has not been fetched by ", voterFull: "no disk space on ",
		voterStopping: "stopping, drained or stalled: ",
	}
	var failed [len(labels)][]string
	var voters, findings []string
	for _, m := range c.check.next.Members {
		if m.Voter {
			voters = append(voters, string(m.ID))
		}
		if !m.votes() {
			continue
		}
		health := c.healthOf(m.ID)
		if p := c.peer(m.ID); health == voterStuck && p.noSpace {
			health = voterFull // the cause
		}
		if health != voterHealthy {
			failed[health] = append(failed[health], string(m.ID))
		}
	}
	for health, ids := range failed {
		if len(ids) > 0 {
			findings = append(findings, labels[health]+strings.Join(ids, ", "))
		}
	}
	if c.check.stopping != None {
		return fmt.Errorf("%w (%s)", ErrNoMajority, strings.Join(findings, "; "))
	}
	return fmt.Errorf("%w (the voters would be %s; %s); repair or remove those nodes first, "+
		"or override the check with --force (MemberChange.Force); nothing was done",
		ErrNoMajority, strings.Join(voters, ", "), strings.Join(findings, "; "))
}
