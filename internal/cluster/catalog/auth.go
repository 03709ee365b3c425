package catalog

import "github.com/ledgerkv/ledgerkv/raft"

// Auth says whether a store has authentication enabled, as of a version of its access state. The catalog records
// it for the nodes that lack the store, or lag in it.
type Auth struct {
	Version uint64
	Enabled bool
}

// AuthMachine is a state machine that can hold users.
type AuthMachine interface {
	// Auth returns the applied state. It does not block, and is safe for concurrent use.
	Auth() (version uint64, enabled bool)
}

// AuthReport is a leader's statement of its group's Auth.
type AuthReport struct {
	Definition
	Auth
}

// LacksAuth reports whether the catalog has to record a report. A late one never undoes a newer one.
func (s *State) LacksAuth(r *AuthReport) bool {
	g := s.Group(r.Definition)
	switch {
	case g == nil, g.CreatedAtRunTime(): // AuthView lists only declared stores.
		return false
	case !r.Enabled && !g.Auth.Enabled: // Changes of users and roles need no entry while authentication is off.
		return false
	default:
		return r.Version > g.Auth.Version
	}
}

// AuthView is what a node knows about authentication without asking a store.
type AuthView struct {
	// Enabled lists the declared stores that have it enabled. It is never modified.
	Enabled []AuthReport
	// Known is set once Enabled is complete. Pending is set until then, unless the node expects no catalog.
	Known, Pending bool
	// Joined and Restored are set if the node's logs came from other nodes or from a backup, so that they may
	// hold users whom the node has never seen.
	Joined, Restored bool
}

// AuthView returns the catalog's part of the view. A leader reports its Auth before its members.
func (s *State) AuthView() AuthView {
	v := AuthView{Known: len(s.Nodes) > 0 && s.Unlisted() == raft.None}
	for i := range s.Groups {
		g := &s.Groups[i]
		if !g.Machine || g.CreatedAtRunTime() || g.Dropped {
			continue
		}
		v.Known = v.Known && !g.Imported
		if g.Auth.Enabled {
			v.Enabled = append(v.Enabled, AuthReport{g.Definition, g.Auth})
		}
	}
	return v
}
