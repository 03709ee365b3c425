package server

import (
	"fmt"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// The broker sends replies and check-backs to clients that name themselves in heartbeats. Both carry
// messages, so it remembers the account of each such connection.

// noteOwner records the account of a heartbeat, which is nil if it was not authenticated.
func (s *security) noteOwner(conn *remoting.Conn, account *acl.Account) {
	if account == nil {
		s.owners.Delete(conn)
	} else {
		s.owners.Store(conn, account.String())
	}
}

// ownerOf returns the account of a connection's last heartbeat with its current permissions, or nil.
func (s *security) ownerOf(conn *remoting.Conn) *acl.Account {
	key, ok := s.owners.Load(conn)
	if !ok {
		return nil
	}
	return s.rules.Get().Account(key.(string), addrPort(conn.Remote()).Addr())
}

// expel removes those of a connection's consumers that account does not permit. account may be nil.
// A consumer that has lost its permission stays connected, so the rest of its group would otherwise
// keep leaving queues to it.
func (g *groups) expel(conn *remoting.Conn, account *acl.Account) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s := g.sessions[conn]; s != nil {
		for m := range s.members {
			if !m.permittedBy(account) {
				g.leave(m)
			}
		}
	}
}

func (m *member) permittedBy(account *acl.Account) bool {
	if account == nil || account.CheckGroup(m.group) != nil {
		return false
	}
	for topic := range m.subscriptions {
		if account.CheckTopic(topic, acl.Subscribe) != nil {
			return false
		}
	}
	return true
}

// clientID refuses the ID of another account's producer, whose replies the client would receive.
func (c accessCheck) clientID(id string) error {
	conn := c.broker.groups.producers.Client(id)
	if conn == nil || conn == c.from {
		return nil
	}
	if owner := c.broker.security.ownerOf(conn); owner != nil && owner.String() != c.account.String() {
		return fmt.Errorf("client %.255q is connected with another account", id)
	}
	return nil
}

// permittedProducer returns a connection of a producer group that may publish to a topic: preferred if
// possible. Any account can join any producer group.
func (b *Broker) permittedProducer(preferred *remoting.Conn, group, topic string) (*remoting.Conn, error) {
	permitted := func(conn *remoting.Conn) bool {
		owner := b.security.ownerOf(conn)
		return owner != nil && owner.CheckTopic(topic, acl.Publish) == nil
	}
	if b.security.rules == nil || permitted(preferred) {
		return preferred, nil
	}
	members := b.groups.producers.Members(group)
	for _, i := range rand.Perm(len(members)) {
		if permitted(members[i].Conn) {
			return members[i].Conn, nil
		}
	}
	return nil, fmt.Errorf("no connected producer of the group may publish to topic %s", topic)
}
