package raft

// ChangeMembers applies the changes to the active configuration, appends the result to the log, and
// returns the ID of the new entry. The new configuration takes effect immediately, before it is
// committed (Raft thesis §4.1).
//
// If more than one voter is added or removed, the new entry holds a joint configuration. In a joint
// configuration, a quorum needs a majority of the old voters and a majority of the new voters. Once
// the joint configuration is committed, the leader appends the final configuration automatically.
//
// The change is complete when the final, non-joint configuration is committed; see
// Output.Configuration and Output.Commit. The change may be lost if the leader changes before the
// returned entry is committed. A leader that is removed or demoted steps down when the change is
// complete. The core does not retain the changes slice.
//
// If seen is not nil, the change is a compare-and-swap. The configuration that was active at the
// entry *seen must still be active, or the call fails with a *ConfigurationChangedError. To keep a
// request from taking effect twice, call [Core.Configuration] once, before the first attempt. Pass
// the ID from that result as seen in every attempt.
//
// After an error, nothing was done. The error is a *NotLeaderError, ErrConfigurationPending, a
// *ConfigurationChangedError, a *ChangeError, ErrNoVoterLeft, ErrUnchanged if the changes have no
// effect, or the error of Configuration.Validate for the new configuration.
//
// ChangeMembers does not check that the new voters are reachable, so call CheckChange first.
func (c *Core) ChangeMembers(changes []MemberChange, seen *EntryID) (EntryID, error) {
	next, err := c.nextConfiguration(changes, seen)
	if err != nil {
		return EntryID{}, err
	}
	return c.appendConfiguration(next), nil
}

// SetFirstMembers tells a replica that was created without members which ones its group began with. They must
// be durable, and the same on all replicas. The call does nothing if the replica knows them, or if its log no
// longer begins at the first entry.
func (c *Core) SetFirstMembers(first Configuration) {
	base := &c.configurations[0]
	if c.log.base.Index > 0 || len(base.Configuration.Members) > 0 {
		return
	}
	base.Configuration = first.Clone()
	c.switchConfiguration()
	switch {
	case c.votesLost:
		c.beginStateQuery()
	case c.onlyVoter():
		c.electionDeadline = c.now
	case c.leader == None:
		c.setElectionDeadline(c.cfg.ElectionTimeout/10, c.cfg.ElectionTimeout/2)
	}
}

// nextConfiguration returns the configuration that ChangeMembers appends, or its error.
func (c *Core) nextConfiguration(changes []MemberChange, seen *EntryID) (Configuration, error) {
	if err := c.MayReconfigure(); err != nil {
		return Configuration{}, err
	}
	inForce := c.activeConfiguration()
	if seen != nil && (seen.Index < inForce.ID.Index || seen.Index >= c.log.base.Index && !c.log.has(*seen)) {
		return Configuration{}, &ConfigurationChangedError{Seen: *seen, InForce: inForce.ID}
	}
	from, err := inForce.Configuration.withDirectories(changes)
	if err != nil {
		return Configuration{}, err
	}
	to, err := from.withChanges(changes)
	if err != nil {
		return Configuration{}, err
	}
	if to.Equal(inForce.Configuration) {
		return Configuration{}, ErrUnchanged
	}
	next := from.nextStepTo(to)
	return next, next.Validate() // with the leaving members it may be too large
}

// MayReconfigure returns nil if a membership change may start now. This replica must be the leader,
// with no leadership transfer in progress; otherwise the error is a *NotLeaderError. The error is
// ErrConfigurationPending if an earlier membership change is not complete, or if the leader has not
// yet committed an entry in its term.
func (c *Core) MayReconfigure() error {
	if err := c.mayPropose(); err != nil {
		return err
	}
	if c.transfer.held {
		return &NotLeaderError{Leader: c.transfer.target}
	}
	if inForce := c.activeConfiguration(); c.commit < c.termStart || inForce.ID.Index > c.commit ||
		inForce.Configuration.Joint {
		return ErrConfigurationPending
	}
	return nil
}

// appendConfiguration appends a configuration, which becomes active immediately.
func (c *Core) appendConfiguration(to Configuration) EntryID {
	c.assert(to.Validate() == nil && to.mayFollow(c.activeConfiguration().Configuration),
		"law 7: quorums of adjacent configurations intersect")
	c.check = nil // it was about a change of the previous configuration
	body := AppendConfiguration(nil, to)
	e := Entry{
		ID: EntryID{Index: c.log.last + 1, Term: c.term}, Kind: KindConfig, Size: RecordSize(len(body)),
		Body: body,
	}
	c.appendEntries([]Entry{e}, []Configuration{to})
	c.advanceCommit()
	return e.ID
}

// reconfigure makes the leader's automatic membership changes. It leaves a joint configuration once
// that is committed, never before (camunda#60086). The new configuration is active as soon as it is
// appended, so it is never appended twice (etcd-io/raft bd3c759). It also promotes a learner with
// Promote that has caught up, has disk space, and has stored the configuration. The last condition
// is needed because a learner that died just before Promote was set still looks caught up.
func (c *Core) reconfigure() {
	inForce := c.activeConfiguration().Configuration
	if c.commit < c.termStart || c.activeConfiguration().ID.Index > c.commit || c.transfer.target != None {
		return
	}
	if inForce.Joint {
		c.appendConfiguration(inForce.withoutOutgoing())
		return
	}
	for _, p := range c.peers {
		if p.Replaces == c.cfg.ID && c.volunteer.working {
			continue // The promotion would end this leadership; see Volunteer.
		}
		if c.dueForPromotion(p) {
			to, err := inForce.withChanges([]MemberChange{{Kind: PromoteMember, ID: p.ID}})
			c.assert(err == nil, "a learner can be promoted")
			c.appendConfiguration(inForce.nextStepTo(to))
			return
		}
	}
}

// dueForPromotion reports whether reconfigure may promote a peer.
func (c *Core) dueForPromotion(p *peer) bool {
	return p.Promote && c.caughtUp(p) && !p.noSpace && p.match >= c.activeConfiguration().ID.Index
}

// caughtUp reports whether a peer lacks no more than one append's worth of the log, and answered
// within an ElectionTimeout.
func (c *Core) caughtUp(p *peer) bool {
	return p.state == Replicate && c.now.Sub(p.lastContact) <= c.cfg.ElectionTimeout && p.match >= c.log.base.Index &&
		c.log.sizes.between(p.match, c.log.last) <= c.cfg.MaxAppendBytes
}

// activeConfiguration returns the active configuration: the last one in the log, committed or not.
func (c *Core) activeConfiguration() *ConfigurationEntry {
	return &c.configurations[len(c.configurations)-1]
}

// undoConfigurationsFrom reverts to the configuration before those that were truncated.
func (c *Core) undoConfigurationsFrom(from Index) {
	n := len(c.configurations)
	for n > 1 && c.configurations[n-1].ID.Index >= from {
		n--
	}
	if n < len(c.configurations) {
		clear(c.configurations[n:])
		c.configurations = c.configurations[:n]
		c.switchConfiguration()
	}
}

// switchConfiguration derives self, peers and priorityRank from the active configuration. The
// remaining peers keep their progress.
func (c *Core) switchConfiguration() {
	config := c.activeConfiguration().Configuration
	c.configurationChanged = true
	c.self, _ = config.Member(c.cfg.ID)
	rank := c.priorityRank
	c.priorityRank = 0
	peers := make([]*peer, 0, len(config.Members))
	for _, m := range config.Members {
		if m.Voter && m.Priority > c.self.Priority {
			c.priorityRank++
		}
		if m.ID == c.cfg.ID {
			continue
		}
		p := c.peer(m.ID)
		if p == nil {
			p = &peer{Member: m}
			if c.role == Leader {
				c.startProgress(p)
			}
		}
		p.Member = m
		peers = append(peers, p)
	}
	c.peers = peers
	if rank == 0 {
		for _, p := range peers {
			p.steadySince = c.now // kept up to date only while priorityRank > 0
		}
	}
}
