package roster

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Refuse records why a handshake has failed, and reports whether that is to be logged.
func (r *Roster) Refuse(id raft.NodeID, reason string, now raft.Monotonic) (log bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	log = r.refusals[id] != reason && r.mayLogRefusal(now)
	if _, known := r.refusals[id]; known || len(r.refusals) < MaxKnownNodes {
		r.refusals[id] = reason
	}
	r.notifyChanged()
	return log
}

// RefuseJoin records why a node may not join, and reports whether that is to be logged.
func (r *Roster) RefuseJoin(line string, now raft.Monotonic) (log bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	log = r.lastJoinRefusal != line && r.mayLogRefusal(now)
	r.lastJoinRefusal = line
	return log
}

// mayLogRefusal counts a refusal that is to be logged, and reports whether it may be. mu is held.
func (r *Roster) mayLogRefusal(now raft.Monotonic) bool {
	if now-r.loggedFrom >= raft.Monotonic(time.Minute) {
		r.logged = 0
		r.loggedFrom = now
	}
	r.logged++
	return r.logged <= maxRefusalsLogged
}
