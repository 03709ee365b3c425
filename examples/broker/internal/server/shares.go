package server

import "fmt"

// One host may use only three quarters of the groups and of the memory for subscriptions, so that
// its clients cannot lock out those of other hosts.
const (
	hostGroups      = maxGroups / 4 * 3
	hostMemberBytes = maxMemberBytes / 4 * 3
)

// checkShare returns an error if a member of s would take its host past its share. The member adds
// grown bytes, and a group if isNew is set. The caller holds mu.
func (g *groups) checkShare(s *session, grown int, isNew bool) error {
	groupsScarce := isNew && len(g.all) >= hostGroups
	bytesScarce := grown > 0 && g.bytes+grown > hostMemberBytes
	if !groupsScarce && !bytesScarce {
		return nil
	}
	members, bytes := 0, grown
	for _, other := range g.sessions {
		if other.host == s.host {
			members, bytes = members+len(other.members), bytes+other.bytes
		}
	}
	switch {
	case groupsScarce && members >= hostGroups:
		return fmt.Errorf("host %s has %d consumers; the remaining groups are kept for other hosts", s.host, members)
	case bytesScarce && bytes > hostMemberBytes:
		return fmt.Errorf("the subscriptions of host %s take at most %d bytes", s.host, hostMemberBytes)
	}
	return nil
}
