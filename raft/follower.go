package raft

import "fmt"

// handleLeaderMessage handles the messages that only the leader of the current term sends.
func (c *Core) handleLeaderMessage(m *Message, entries []Entry) error {
	if c.termLeader != None && c.termLeader != m.From {
		return protocolError(m, "law 1: %q leads term %d; there can't be two leaders in a term",
			string(c.termLeader), c.term)
	}
	configs, err := c.checkEntries(m, entries)
	if err != nil {
		return err
	}
	c.becomeFollower(c.term, m.From, "")
	switch m.Type {
	case MsgAppend:
		c.handleAppend(m, entries, configs)
	case MsgHeartbeat:
		c.leaderBase = max(c.leaderBase, m.Prev.Index)
		c.forgetVolunteerPause()
		if c.lacksAcknowledged(m) {
			c.handleLostEntries(m)
			return nil
		}
		if c.installing == nil {
			c.commitTo(m.Commit, c.log.last)
		}
		answer := Message{Type: MsgHeartbeatResp, To: m.From, Last: c.log.lastID(), Round: m.Round, SentAt: m.SentAt, Reject: c.disk.noSpace}
		if m.Lease > 0 && m.Lease <= c.cfg.LeaseDuration {
			c.votePromise.extend(m)
			answer.Lease = m.Lease
		}
		if c.volunteer.willing {
			answer.Commit = volunteersToLead
		}
		if c.stalled() {
			answer.Commit = declinesLeadership
		}
		answer.Quiet = c.followQuiescence(m)
		c.send(answer)
	case MsgSnapshot:
		return c.handleSnapshot(m)
	case MsgTransfer:
		switch {
		case !c.mayCampaign() || c.stalled() || c.disk.noSpace && !m.Force:
			c.send(Message{Type: MsgTransfer, To: m.From, Round: m.Round, Reject: true})
		case !c.mustWithholdVote(c.term+1, true, m.Round):
			c.campaign(true, m.Round)
		}
	}
	return nil
}

// checkEntries checks that the entries are those that the message names, and decodes
// configurations.
func (c *Core) checkEntries(m *Message, entries []Entry) (configs []Configuration, err error) {
	if m.Type != MsgAppend {
		return nil, nil
	}
	if m.Last.Index < m.Prev.Index || uint64(len(entries)) != uint64(m.Last.Index-m.Prev.Index) {
		return nil, protocolError(m, "it has %d entries for (%s, %s]", len(entries), m.Prev, m.Last)
	}
	prev := m.Prev
	if prev.Index == 0 != (prev.Term == 0) {
		return nil, protocolError(m, "it begins after %s, which is no entry", prev)
	}
	for i := range entries {
		e := &entries[i]
		if e.ID.Index != prev.Index+1 || e.ID.Term < max(prev.Term, 1) || e.Size < RecordHeaderSize {
			return nil, protocolError(m, "entry %s of %d bytes follows %s", e.ID, e.Size, prev)
		}
		if e.Kind == KindConfig {
			config, err := DecodeConfiguration(e.Body)
			if err == nil {
				err = config.Validate()
			}
			if err != nil {
				return nil, fmt.Errorf("raft: ignored an append from %q: the configuration at %s: %w",
					string(m.From), e.ID, err)
			}
			configs = append(configs, config)
		}
		prev = e.ID
	}
	if prev != m.Last {
		return nil, protocolError(m, "its entries end with %s, not %s", prev, m.Last)
	}
	return configs, nil
}

// handleAppend appends new entries and removes conflicting ones (Raft thesis §3.5), never at or
// below the commit index and never without a conflict.
func (c *Core) handleAppend(m *Message, entries []Entry, configs []Configuration) {
	switch {
	case c.installing != nil:
		return // the log is about to be replaced
	case m.Prev.Index < c.commit:
		// Committed entries are the same in every leader's log.
		c.acknowledge(c.log.id(c.commit))
		return
	case !c.log.has(m.Prev):
		c.send(Message{Type: MsgAppendResp, To: m.From, Reject: true, Prev: m.Prev, Hint: c.rejectHint(m.Prev)})
		return
	}
	known := 0
	for known < len(entries) && c.log.has(entries[known].ID) {
		if entries[known].Kind == KindConfig {
			configs = configs[1:]
		}
		known++
	}
	if known < len(entries) {
		if first := entries[known].ID.Index; first <= c.log.last {
			c.truncate(first)
		}
		c.appendEntries(entries[known:], configs)
	}
	c.commitTo(m.Commit, m.Last.Index)
	c.acknowledge(m.Last)
}

// acknowledge tells the leader that the log matches its own up to id. The message is sent once
// those entries are durable.
func (c *Core) acknowledge(id EntryID) {
	c.send(Message{Type: MsgAppendResp, To: c.leader, Last: id})
}

// rejectHint is the last entry at or below prev that the leader may have, too: the last one whose
// term is at most prev's, and never below the commit index.
func (c *Core) rejectHint(prev EntryID) EntryID {
	if id, ok := c.log.findConflictByTerm(prev.Index, prev.Term); ok && id.Index > c.commit {
		return id
	}
	return c.log.id(c.commit)
}
