package raft

// requestSnapshot asks the node to send the peer a snapshot: it needs entries at or below the base.
func (c *Core) requestSnapshot(p *peer) {
	p.state, p.paused = Snapshot, false
	p.inflight.clear()
	m := Message{Type: MsgSnapshot, To: p.ID}
	if c.cfg.LogOnly {
		m.Image = &SnapshotMeta{Base: c.base}
	}
	c.send(m)
}

// SnapshotSent tells the core whether a peer has received a snapshot. Call it after a transfer that
// the core requested with a MsgSnapshot in Output.Send. If ok is true, the peer has received the
// snapshot that ends at entry id, and the leader resumes replication after that entry. Otherwise
// the transfer has failed, and the leader retries after the peer's next heartbeat response.
func (c *Core) SnapshotSent(to NodeID, id EntryID, ok bool) {
	p := c.peer(to)
	if c.role != Leader || p == nil || p.state != Snapshot {
		return
	}
	c.recordActivity()
	if !ok {
		p.receives = false // A transfer that keeps failing must not keep this leader in office.
		p.probe(p.match+1, true)
		return
	}
	receives := p.receives
	p.probe(min(id.Index, c.log.last)+1, false)
	// A commit may have waited for the snapshot. The entries after it need a CommitTimeout of their own.
	p.receives = receives
	p.receivedAt = c.now
}

// handleSnapshot handles a received snapshot. It is installed only if the log lacks its last entry,
// as committed or matching entries must not be lost (etcd#1763). It then replaces the whole log, so
// that no conflicting entries remain (hashicorp/raft#704).
func (c *Core) handleSnapshot(m *Message) error {
	base := &m.Image.Base
	if base.ID.Index == 0 || base.ID.Term == 0 || base.ID.Term > m.Term || base.ID.Index > maxIndex {
		return protocolError(m, "the snapshot ends with %s, which is no entry of a term up to %d", base.ID, m.Term)
	}
	if err := base.Configuration.Validate(); err != nil {
		return protocolError(m, "the snapshot's configuration: %v", err)
	}
	switch {
	case c.installing != nil: // one at a time; the leader offers it again
	case base.ID.Index <= c.commit:
		c.acknowledge(c.log.id(c.commit))
	case c.log.has(base.ID):
		c.setCommit(base.ID.Index)
		c.acknowledge(base.ID)
	default:
		c.installing = base
		c.out.Install = m.Image
	}
	return nil
}

// Installed tells the core whether the snapshot in Output.Install was installed. If ok is true, the
// snapshot has durably replaced the whole log; otherwise the log is unchanged. In either case the
// core accepts entries again. Installed panics unless b.ID equals the Base.ID of the pending
// Output.Install.
func (c *Core) Installed(b Base, ok bool) {
	c.assert(c.installing != nil && c.out.Install == nil && b.ID == c.installing.ID,
		"Installed answers the Install that was given out")
	c.installing = nil
	if !ok {
		return
	}
	c.assert(b.ID.Index > c.commit && b.ID.Term <= c.term, "law 2: a snapshot holds more than what was committed")
	c.assert(len(c.out.Append) == 0 && c.out.Truncate == 0, "no entries are accepted during an installation")
	c.base = b
	c.log.reset(b.ID)
	c.commit, c.applied, c.synced, c.lastHandedOut = b.ID.Index, b.ID.Index, b.ID.Index, b.ID.Index
	c.unsynced = c.unsynced[:0]
	c.configurations = append(c.configurations[:0], c.configurationAt(b.ID, b.Configuration))
	c.switchConfiguration()
	c.clearReachedFloor()
	if c.leader != None {
		c.acknowledge(b.ID)
	}
}

// Compacted tells the core that the entries up to and including b.ID have been removed from the
// log. It does nothing if the core already knows that those entries are gone. Otherwise the entry
// b.ID must be committed and in the log, or Compacted panics.
func (c *Core) Compacted(b Base) {
	if b.ID.Index <= c.log.base.Index {
		return
	}
	c.assert(b.ID.Index <= c.commit, "law 2: only committed entries are removed")
	c.assert(c.log.has(b.ID), "the base is an entry of the log")
	c.base = b
	c.log.compact(b.ID)
	c.synced = max(c.synced, b.ID.Index)
	n := 0
	for n+1 < len(c.configurations) && c.configurations[n+1].ID.Index <= b.ID.Index {
		n++
	}
	c.configurations = c.configurations[n:]
}
