package archiver

import (
	"maps"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
)

// This file brings a group's next backup forward while a restore waits for it (docs/internals/adr/0023). The archive
// of an idle cluster is otherwise minutes behind the clock, and can't show that nothing was written meanwhile.

// wantedFor is how long a request counts. It outlasts the turns of a group's members to step in.
const wantedFor = time.Minute

// noteWanted takes a request, and reports whether to take a step at once.
func (a *Archiver) noteWanted(id node.GroupID) bool {
	if a.holds[id] == nil {
		return false
	}
	a.forgetServed()
	if _, waiting := a.wanted[id]; !waiting {
		a.wanted[id] = time.Now()
	}
	return a.state.Problem.Load() == nil // After a failure, the steps keep their pace.
}

// forgetServed removes the requests that a backup has served, and those that have expired.
func (a *Archiver) forgetServed() {
	maps.DeleteFunc(a.wanted, func(id node.GroupID, since time.Time) bool {
		return !a.progress[id].until.Before(since) || time.Since(since) > wantedFor
	})
}

// isWanted reports whether a request for a group's backup has waited for at least some time.
func (a *Archiver) isWanted(id node.GroupID, waited time.Duration) bool {
	since, asked := a.wanted[id]
	return asked && a.progress[id].until.Before(since) && time.Since(since) >= waited
}
