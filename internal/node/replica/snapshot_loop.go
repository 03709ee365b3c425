package replica

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/raft"
)

// snapshots is the loop that makes, sends, fetches and installs snapshots, a step at a time.
type snapshots struct {
	node    *Runtime
	loop    *loop.Loop
	offers  *transfer.Offers
	fetches *transfer.Fetches
	repairs repairer

	// due is when the loop has a timer, a raft.Monotonic. Loop to ticker.
	due atomic.Int64

	// events is bounded by what can be in progress: a few for each group and peer, and the frames of
	// the fetch windows.
	events loop.Mailbox[snapshotsMessage]
	// queuedCopies counts the queued messages that read the log for a peer. Any goroutine.
	queuedCopies atomic.Int32

	// Snapshots loop only from here on.
	inProgress []*snapshotInProgress
	// installations are the state machines that are being filled from snapshots.
	installations []*installation
	// lostMachines are the replicas that have lost their state machine's state.
	lostMachines []*lostMachine
	// sentSnapshots are those in transit or just delivered, in the order of sending.
	sentSnapshots []sentSnapshot
	// delayedReports are the messages that the Raft loops get later.
	delayedReports []delayedReport
	// nextSend and nextFetch are when the transfers want the next turn; 0 for never.
	nextSend, nextFetch raft.Monotonic
	// closing: nothing new is begun.
	closing bool
}

// failurePause is the delay before a core is told of a failed snapshot, transfer or installation.
// Otherwise it would ask again at the next heartbeat, and each attempt may read or write all of the
// state.
const failurePause = time.Second

// delayedReport is a notification, such as a failure, that a Raft loop receives after a delay.
type delayedReport struct {
	replica *Replica
	until   raft.Monotonic
	message raftMessage
}

func newSnapshots(n *Runtime) *snapshots {
	m := &snapshots{node: n, repairs: repairer{node: n}}
	m.offers = transfer.NewOffers(
		transfer.OffersOptions{Boot: n.Boot, BytesPerSecond: uint64(n.Opts.ImageBytesPerSecond), Busy: m.busy})
	m.fetches = transfer.NewFetches(transfer.FetchesOptions{Links: m}, m.fetchTarget)
	m.loop = n.AddLoop("images", process.FillStep, m.turn)
	return m
}

// turn takes in messages, continues each snapshot that is being made or installed, and sends what is
// due.
func (m *snapshots) turn() (more bool) {
	m.takeEvents()
	m.inProgress = slices.DeleteFunc(m.inProgress, func(k *snapshotInProgress) bool {
		defer m.loop.Step()
		return !m.writeNext(k)
	})
	m.continueInstallations()
	now := m.node.Opts.Clock.Monotonic()
	m.sendDelayedReports(now)
	m.releaseKeptLog(now)
	repairing := m.repairs.turn(now)
	m.requestLostStates(now)
	again := m.runTransfers(now)
	m.due.Store(int64(m.nextDue()))
	busy := slices.ContainsFunc(m.inProgress, func(k *snapshotInProgress) bool { return !k.pausing(now) })
	return busy || len(m.installations) > 0 || again || repairing
}

// nextDue returns when the loop's next timer is due.
func (m *snapshots) nextDue() raft.Monotonic {
	if len(m.lostMachines) > 0 {
		return 0 // at the next tick
	}
	at := m.repairs.due()
	for _, wake := range []raft.Monotonic{m.nextSend, m.nextFetch} {
		if wake != 0 {
			at = min(at, wake)
		}
	}
	for _, k := range m.inProgress {
		at = min(at, k.resume)
	}
	for _, d := range m.delayedReports {
		at = min(at, d.until)
	}
	for i := range m.sentSnapshots {
		if until := m.sentSnapshots[i].until; until != 0 {
			at = min(at, until)
		}
	}
	return at
}

// tick wakes the loop when something is due. Ticker.
func (m *snapshots) tick(now raft.Monotonic) {
	if int64(now) >= m.due.Load() {
		m.loop.Notify()
	}
}

// takeEvents handles the messages that other goroutines have queued, and reports whether there were
// any.
func (m *snapshots) takeEvents() bool {
	events := m.events.Take()
	defer clear(events) // they may hold chunks of snapshots
	for _, message := range events {
		message.handle(m)
		m.loop.Step()
	}
	return len(events) > 0
}

// tellAfter sends a message to a replica's Raft loop after a delay. Other goroutines send tellLater.
func (m *snapshots) tellAfter(delay time.Duration, r *Replica, message raftMessage) {
	until := m.node.Opts.Clock.Monotonic().Add(delay)
	m.delayedReports = append(m.delayedReports, delayedReport{r, until, message})
}

// sendDelayedReports tells the cores whose pause is over.
func (m *snapshots) sendDelayedReports(now raft.Monotonic) {
	m.delayedReports = slices.DeleteFunc(m.delayedReports, func(d delayedReport) bool {
		if now < d.until {
			return false
		}
		d.replica.tell(d.message)
		return true
	})
}

// runTransfers sends and receives what the transfers in progress need.
func (m *snapshots) runTransfers(now raft.Monotonic) (more bool) {
	out := m.offers.Turn(now)
	for _, s := range out.Sent {
		m.sent(s)
	}
	in := m.fetches.Turn(now)
	for _, a := range in.Arrived {
		m.arrived(a)
	}
	for _, f := range in.Failed {
		m.node.Opts.Logger.Warn("a snapshot transfer from a peer failed", "peer", f.From, "image", f.Meta, "err", f.Err)
	}
	for _, f := range append(out.Frames, in.Frames...) {
		m.send(f)
	}
	m.nextSend, m.nextFetch = out.Wake, in.Wake
	return (len(out.Frames) > 0 && out.Wake != 0 && out.Wake <= now) || (in.Wake != 0 && in.Wake <= now)
}

// fetchTarget returns where a group's received snapshots are stored.
func (m *snapshots) fetchTarget(group raft.GroupID) (transfer.Target, bool) {
	r := m.node.Replica(group)
	if r == nil || r.Failed() || r.life.dormant.Load() {
		return transfer.Target{}, false
	}
	return transfer.Target{Identity: r.snapshots.identity, Store: r.snapshots.store}, true
}

// receive queues a peer's frame. Receiver.
func (m *snapshots) receive(from raft.NodeID, head, body []byte) {
	m.tell(transferFrame{from, head, body})
}

// takeFrame hands a peer's frame to the sending or receiving side.
func (m *snapshots) takeFrame(from raft.NodeID, head, body []byte) {
	now := m.node.Opts.Clock.Monotonic()
	group, minIndex, asked, err := transfer.Asked(head)
	switch {
	case asked && err == nil:
		m.handleStateRequest(from, group, minIndex)
	case asked:
	case transfer.ForOffers(head):
		err = m.offers.Handle(now, from, head)
	default:
		err = m.fetches.Handle(now, from, head, body)
	}
	if err != nil {
		m.node.Opts.Logger.Warn("dropped a malformed snapshot frame", "peer", from, "err", err)
	}
}

// disconnected cancels transfers to and from a peer. Any goroutine.
func (m *snapshots) disconnected(peer raft.NodeID) {
	m.tell(transfersLost{peer})
}

// arrived tells the core of a snapshot that is complete, or of a base.
func (m *snapshots) arrived(a transfer.Arrival) {
	r := m.node.Replica(a.Group)
	if r == nil || r.closing.requested.Load() {
		return
	}
	r.snapshots.progress.leaderUntil.Store(0)
	if a.Meta.Base.Format > m.node.Opts.Format {
		r.Log.Error("refusing a snapshot", "err", m.node.newerFormat(a.Meta.Base.Format), "from", a.From)
		return
	}
	if r.snapshots.store != nil && m.restoreLostState(r, a.Meta) {
		return
	}
	// A leader that joined does not know the members at the start of its log, so no log can begin
	// there. Such a leader has trimmed nothing, and replicates whatever this replica lacks.
	if a.LogBase != nil && len(a.LogBase.Configuration.Members) == 0 {
		return
	}
	image := &raft.SnapshotMeta{Base: *cmp.Or(a.LogBase, &a.Meta.Base)}
	message := raft.Message{Type: raft.MsgSnapshot, From: a.From, To: m.node.ID(), Term: a.Term, Image: image}
	if r.inbox.push(inbound{message: message}) {
		r.raftLoop.work.Add(r)
	}
}

// close ends all work in progress, including the requests from other loops' last turns. Every loop
// has ended.
func (m *snapshots) close() {
	m.closing = true
	for m.takeEvents() {
		continue
	}
	for _, k := range m.inProgress {
		k.release()
	}
	for _, f := range m.installations {
		f.stop()
	}
	m.offers.Close()
	m.fetches.Close()
}
