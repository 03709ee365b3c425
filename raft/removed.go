package raft

// committedConfiguration is the last configuration known to be committed.
func (c *Core) committedConfiguration() *ConfigurationEntry {
	n := len(c.configurations) - 1
	for n > 0 && c.configurations[n].ID.Index > c.commit {
		n--
	}
	return &c.configurations[n]
}

// notifyRemoved tells a node that it is not a member, if it is in neither the last committed
// configuration nor the active one. A node that was removed while it was unreachable would
// otherwise request votes forever.
func (c *Core) notifyRemoved(id NodeID) {
	committed := c.committedConfiguration().Configuration
	_, was := committed.Member(id)
	_, is := c.activeConfiguration().Configuration.Member(id)
	if !was && !is && len(committed.Members) > 0 {
		c.send(Message{Type: MsgRemoved, To: id, Last: c.log.id(c.commit)})
	}
}

// notifyRemovedMembers tells the members that the configuration just committed has removed. The
// message is sent once. A node that misses it is told again when it requests votes.
func (c *Core) notifyRemovedMembers() {
	n := len(c.configurations)
	if n < 2 {
		return
	}
	for _, m := range c.configurations[n-2].Configuration.Members {
		if _, stays := c.activeConfiguration().Configuration.Member(m.ID); !stays && m.ID != c.cfg.ID {
			c.notifyRemoved(m.ID)
		}
	}
}

// handleRemoved handles the notice that this node is not a member as of the committed entry m.Last.
// The node stops requesting votes. It resumes if a leader makes contact, as it may have been added
// again since.
//
// The message is ignored if this node's log has a newer configuration than m.Last, by term first
// and then by index. An older configuration doesn't matter: either it precedes m.Last in the log,
// or it was never committed. Without m.Last this node lacks committed entries and could not win an
// election anyway.
func (c *Core) handleRemoved(m *Message) {
	if inForce := c.activeConfiguration().ID; m.Last.Less(inForce) || (m.Last == inForce && c.self.ID != None) {
		return
	}
	c.removed = true
	c.becomeFollower(c.term, None, "removed from the group")
}
