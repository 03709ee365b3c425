package replica

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Messages to the snapshots loop about a replica's snapshots.
type (
	// writeSnapshot begins to write the state that a machine had at base.
	writeSnapshot struct {
		r             *Replica
		machine       statemachine.Machine
		source        statemachine.Image
		base          raft.Base
		mayCheckpoint bool
	}
	// installSnapshot begins to replace a replica's log and machine by the snapshot that ends at base.
	installSnapshot struct {
		r    *Replica
		base raft.Base
	}
	// removeOldSnapshots removes the snapshots that are no longer needed, now that one ends at base.
	removeOldSnapshots struct {
		r    *Replica
		base raft.Base
	}
	// removeLargeSnapshots removes the snapshots from before the state had shrunk.
	removeLargeSnapshots struct{ r *Replica }
	// removeDamagedSnapshots removes the damaged snapshots that an intact one has replaced.
	removeDamagedSnapshots struct{ r *Replica }
)

func (m writeSnapshot) handle(s *snapshots) {
	s.startWriting(m.machine, m.source, m.base, m.r, m.mayCheckpoint)
}

func (m installSnapshot) handle(s *snapshots)      { s.startInstalling(m.r, m.base) }
func (m removeOldSnapshots) handle(s *snapshots)   { s.removeOldSnapshots(m.r, m.base) }
func (m removeLargeSnapshots) handle(s *snapshots) { s.removeLargeSnapshots(m.r) }
func (m removeDamagedSnapshots) handle(*snapshots) { m.r.machines.removeDamagedSnapshots() }

// Messages to the snapshots loop about transfers.
type (
	// offerSnapshot begins to send a peer a snapshot, as the leader of a term.
	offerSnapshot struct {
		r    *Replica
		to   raft.NodeID
		term raft.Term
	}
	// cancelOffers ends the transfers of a group that this node no longer leads. The next leader sends the peers what
	// they lack.
	cancelOffers struct{ r *Replica }
	// transferFrame is a peer's frame for the sending or the receiving side.
	transferFrame struct {
		from       raft.NodeID
		head, body []byte
	}
	// transfersLost cancels the transfers to and from a peer.
	transfersLost struct{ peer raft.NodeID }
	// setSendRate changes how fast snapshots are sent.
	setSendRate struct{ bytesPerSecond uint64 }
)

func (m offerSnapshot) handle(s *snapshots) { s.startOffer(m.r, m.to, m.term) }

func (m cancelOffers) handle(s *snapshots) {
	id := m.r.opts.ID
	s.offers.Cancel(id, "the sender is no longer the leader")
	s.sentSnapshots = slices.DeleteFunc(s.sentSnapshots, func(o sentSnapshot) bool { return o.group == id })
	s.keepLogForPeers(m.r)
}

func (m transferFrame) handle(s *snapshots) { s.takeFrame(m.from, m.head, m.body) }

func (m transfersLost) handle(s *snapshots) {
	s.offers.Unreachable(m.peer)
	s.fetches.Unreachable(m.peer)
}

func (m setSendRate) handle(s *snapshots) { s.offers.SetRate(m.bytesPerSecond) }

// Messages to the snapshots loop about state machines and replicas. This loop closes them, because it may be reading
// them.
type (
	// restoreMachine begins to restore a machine that has lost its state.
	restoreMachine struct{ lost *lostMachine }
	// releaseMachine closes the current machine of a replica whose state is lost.
	releaseMachine struct {
		r       *Replica
		current *currentMachine
	}
	// closeReplaced closes a machine that a snapshot has replaced, and drops its files.
	closeReplaced struct {
		r   *Replica
		old *currentMachine
	}
	// releaseReplica closes a replica that the other loops have let go of.
	releaseReplica struct{ r *Replica }
)

func (m restoreMachine) handle(s *snapshots) { s.lostMachines = append(s.lostMachines, m.lost) }
func (m releaseMachine) handle(s *snapshots) { s.releaseMachine(m.r, m.current) }
func (m closeReplaced) handle(s *snapshots)  { s.closeReplaced(m.r, m.old.machine, m.old.place) }

func (m releaseReplica) handle(s *snapshots) {
	s.forget(m.r)
	m.r.release()
}

// Messages to the snapshots loop from goroutines that must not wait, for the disk or for a timer.
type (
	// findOldEntries searches the log for the entries that cleanup would remove at the time wall. store is nil in a
	// log-only group.
	findOldEntries struct {
		r     *Replica
		store mover
		wall  time.Time
		age   time.Duration
	}
	// prepareMove asks a machine for the next entry that raises its floor. See mover.NextMove.
	prepareMove struct {
		r        *Replica
		source   mover
		below    raft.Index
		previous model.Proposed
		full     bool
	}
	// sweep continues a machine's search for retained data to release.
	sweep struct {
		r      *Replica
		source sweeper
	}
	// copyRange reads committed records for another node. It counts in snapshots.queuedCopies.
	copyRange struct {
		caller   *remoteCaller
		after    raft.EntryID
		maxBytes int
	}
	// tellLater sends a message to a replica's Raft loop after a delay.
	tellLater struct {
		r       *Replica
		delay   time.Duration
		message raftMessage
	}
)

// mayRead reports whether a replica's log and machine are still open, and worth reading.
func (s *snapshots) mayRead(r *Replica) bool {
	return !r.Failed() && !r.closing.requested.Load() && !s.closing
}

func (m findOldEntries) handle(s *snapshots) {
	if s.mayRead(m.r) {
		m.r.tell(oldEntriesFound{m.r.findOldEntries(m.store, m.wall, m.age)})
	}
}

func (m prepareMove) handle(s *snapshots) {
	if s.mayRead(m.r) {
		entry, wait, err := m.source.NextMove(m.below, m.previous, m.full)
		m.r.tell(movePrepared{entry, ledger.BodyChecksum(entry), wait, err})
	}
}

func (m sweep) handle(s *snapshots) {
	if s.mayRead(m.r) {
		entry, err := m.source.Sweep()
		m.r.tell(swept{entry, err})
	}
}

func (m copyRange) handle(s *snapshots) {
	defer s.queuedCopies.Add(-1)
	m.caller.sendRange(m.after, m.maxBytes)
}

func (m tellLater) handle(s *snapshots) { s.tellAfter(m.delay, m.r, m.message) }
