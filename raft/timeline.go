package raft

// EnterTimeline tells the core that it belongs to a new cluster that continues an old cluster's
// log. Such a cluster results from restoring a backup, or from recovering after the loss of a
// quorum. The argument start is the first term of the new cluster.
//
// The log still holds the old cluster's configuration entries, because removing them would change
// the positions of later entries. The members that those entries list do not belong to the new
// cluster, even if the new cluster uses the same node IDs. The core therefore treats each
// configuration entry from a term before start as having no members. The core also raises its own
// term to at least start.
//
// Call EnterTimeline before passing the first message of the new cluster to Step. The call has no
// effect unless start is higher than in all earlier calls.
func (c *Core) EnterTimeline(start Term) {
	if start <= c.timeline {
		return
	}
	c.timeline = start
	for i, e := range c.configurations {
		c.configurations[i] = c.configurationAt(e.ID, e.Configuration)
	}
	c.switchConfiguration()
	if c.term < start {
		c.becomeFollower(start, None, "a new timeline has begun")
	}
}

// configurationAt returns the configuration that an entry or a base activates. A group's first
// configuration has no term. It is kept, since the group may have been created in this timeline.
func (c *Core) configurationAt(id EntryID, config Configuration) ConfigurationEntry {
	if id.Index > 0 && id.Term < c.timeline {
		return ConfigurationEntry{ID: id}
	}
	return ConfigurationEntry{ID: id, Configuration: config}
}
