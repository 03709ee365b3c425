package rpc

import "slices"

// maxMemberConns is how many connections a member may have beyond the limit. It needs one for each address at which
// it knows this node, and another while one is being replaced.
const maxMemberConns = 4

// slots decides which connections a server keeps. It is guarded by Server.mu.
type slots struct {
	// limit and maxSurplus are ServerOptions.MaxConns and MaxSurplus.
	limit, maxSurplus int
	// regular has the connections within the limit.
	regular map[*serverConn]bool
	// members and visitors have those beyond it, the oldest first. A visitor is in its handshake, or asks for the status.
	members, visitors []*serverConn
}

// add gives a new connection a slot. It returns the connection that has lost its slot for that, or nil. The newest
// wins, so that connections which say nothing can't keep a member out.
func (s *slots) add(c *serverConn) (displaced *serverConn) {
	if len(s.regular) < s.limit {
		s.regular[c] = true
		return nil
	}
	if len(s.members)+len(s.visitors) >= s.maxSurplus {
		displaced = s.visitors[0] // There is one, as members get only half of the slots.
		s.remove(displaced)
	}
	c.overLimit = true
	s.visitors = append(s.visitors, c)
	return displaced
}

// keepMember gives a visitor a lasting slot as the member c.node, if there is one. A member's oldest connection makes
// way, because a machine that has lost power leaves its connections open.
func (s *slots) keepMember(c *serverConn) (displaced *serverConn, kept bool) {
	if !slices.Contains(s.visitors, c) {
		return nil, false
	}
	own := slices.DeleteFunc(slices.Clone(s.members), func(other *serverConn) bool { return other.node != c.node })
	full := len(s.members) >= s.maxSurplus/2
	switch {
	case full && len(own) == 0:
		return nil, false
	case full, len(own) >= maxMemberConns:
		displaced = own[0]
		s.remove(displaced)
	}
	s.remove(c)
	s.members = append(s.members, c)
	return displaced, true
}

// remove frees a connection's slot, if it has one.
func (s *slots) remove(c *serverConn) {
	delete(s.regular, c)
	same := func(other *serverConn) bool { return other == c }
	s.members = slices.DeleteFunc(s.members, same)
	s.visitors = slices.DeleteFunc(s.visitors, same)
}
