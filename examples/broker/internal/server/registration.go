package server

import (
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
)

// registration returns what the broker registers at name servers: its role, address and topics.
func (b *Broker) registration() (namesrv.Registration, bool) {
	role := b.messages.Role()
	r := namesrv.Registration{
		Cluster: b.config.Cluster, Name: b.config.Name, Address: b.address,
		ID: b.slaveNumber(), Term: uint64(role.Term),
		ReplicationAddress: b.replication, Topics: b.settings.list(),
	}
	if m := b.master.Load(); m != nil {
		r.ID, r.Term = 0, uint64(m.promotions)<<32+uint64(m.term)
		if moving := m.sharedAddress.Load(); moving != nil {
			r.Address = *moving
		}
	} else if role.Leader.Name() == b.self.Name() {
		return r, false // it is about to be master
	}
	for _, group := range b.routedGroups() {
		if t, ok := b.settings.topic(retryPrefix + group); ok {
			r.Topics[t.Name] = t
		}
	}
	if dropped := r.Fit(); dropped > 0 {
		b.log.Warn("too many topics for a registration; those with the longest names have no route", "dropped", dropped)
	}
	delete(r.Topics, delayTopic) // older stores can have it as a writable topic
	for name, t := range b.builtinTopics() {
		if _, ok := r.Topics[name]; !ok || name == inheritedTopic {
			r.Topics[name] = t
		}
	}
	if perm := b.permission(); perm != allPermissions {
		for name, t := range r.Topics {
			t.Perm &= perm
			r.Topics[name] = t
		}
	}
	return r, true
}

// slaveNumber returns the broker's ID in routes while it is not the master.
func (b *Broker) slaveNumber() int64 {
	for i, p := range b.config.Peers {
		if p.ID == b.config.Self {
			return int64(i) + 1
		}
	}
	return max(b.config.ID, 1)
}
