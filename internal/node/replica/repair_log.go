package replica

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/links"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The repair of a log alternates between steps on the disk and rounds of calls to the peers. The
// steps of an open replica run on the syncer, between its writes. A peer answers from its files, so it
// helps even if its own replica is damaged or not open yet.

const (
	// repairTimeout is how long a round waits for answers. Later ones are still used.
	repairTimeout = 2 * time.Second
	// repairPause is the time between two rounds or failed steps. After repairStuckAfter without
	// progress the wait is logged, and the pause is failurePause.
	repairPause      = 200 * time.Millisecond
	repairStuckAfter = 3 * time.Second
	// maxRepairsPerLog bounds the files of an open log that are repaired at a time. The scrubber
	// reports the others again.
	maxRepairsPerLog = 64
)

// logRepair is the repair of a closed log, or of one file of an open one. Snapshots loop.
type logRepair struct {
	key   repairKey
	group model.HeldGroup
	log   *slog.Logger
	// replica is nil if the group is closed.
	replica *Replica
	// work belongs to the syncer while stepping is set.
	work     *ledger.Repair
	stepping bool
	// done: the work is complete. again: the file was reported once more meanwhile.
	done, again bool
	resumeAt    raft.Monotonic

	// request is the last one that was sent, as the call number. asking: its round is under way, and
	// waits until roundEnds for the peers in awaited.
	request   []byte
	number    uint64
	asking    bool
	awaited   []raft.NodeID
	roundEnds raft.Monotonic
	askedAt   raft.Monotonic
	// source is the peer that last supplied data. It is asked first, and the others only if it fails.
	source raft.NodeID

	// stuckSince is when progress ended, if stuck is set. loggedAt is when that was last logged.
	stuck                bool
	stuckSince, loggedAt raft.Monotonic
}

// due returns when the repair has something to do.
func (p *logRepair) due() raft.Monotonic {
	switch {
	case p.stepping:
		return p.resumeAt // only to notice that the replica has stopped
	case p.asking && len(p.awaited) > 0:
		return p.roundEnds
	}
	return p.resumeAt
}

// beginOpen begins to repair a file of a running replica.
func (x *repairer) beginOpen(r *Replica, cause *ledger.CorruptionError) {
	key, running := repairKey{r.opts.ID, cause.Path}, 0
	for _, p := range x.logs {
		if p.key == key {
			p.again = !p.done
			if p.done { // It has not been removed yet.
				p.work, p.done = r.Ledger.BeginRepair(cause.Path), false
			}
			return
		}
		if p.replica == r {
			running++
		}
	}
	if work := r.Ledger.BeginRepair(cause.Path); work != nil && running < maxRepairsPerLog {
		x.logs = append(x.logs, &logRepair{key: key, group: r.opts.HeldGroup(), log: r.Log, replica: r, work: work})
		x.begin(key, cause, nil)
	}
}

// abandonLogs ends the repairs of a group's log.
func (x *repairer) abandonLogs(id raft.GroupID) {
	x.logs = slices.DeleteFunc(x.logs, func(p *logRepair) bool {
		if p.key.group == id {
			x.end(p.key)
		}
		return p.key.group == id
	})
}

// continueLog does the work that is due in a repair, and reports whether the repair has ended.
func (x *repairer) continueLog(p *logRepair, now raft.Monotonic) (ended bool) {
	switch {
	case p.done || (p.replica != nil && p.replica.Failed()):
		x.end(p.key)
		return true
	case now < p.due():
	case p.stepping:
		p.resumeAt = now.Add(failurePause)
	case p.asking && now.Sub(p.askedAt) < links.MaxSlowAnswer &&
		slices.ContainsFunc(p.awaited, x.node.Links.ReceivesBulk):
		p.roundEnds = now.Add(repairTimeout) // Another round would have the answer sent again.
	case p.asking:
		x.endRound(p)
	case p.work.Request() != nil:
		x.beginRound(p, now)
	case p.replica == nil:
		done, err := p.work.Step()
		x.handleStep(p, done, err)
	default:
		p.stepping, p.resumeAt = true, now.Add(failurePause)
		p.replica.writes.RunJob(func() error {
			done, err := p.work.Step()
			x.node.snapshots.tell(repairStepped{p, done, err})
			return p.replica.Ledger.Failed()
		})
	}
	return false
}

// handleStep handles the outcome of a step.
func (x *repairer) handleStep(p *logRepair, done bool, err error) {
	p.stepping, p.resumeAt = false, 0
	switch {
	case errors.Is(err, ledger.ErrUnrepairable):
		p.log.Error("the damage is left as it is", "err", err)
		p.done = true
	case err != nil:
		x.pause(p, err.Error())
	case done:
		x.node.scrubber.Damage.Forget(p.key.group, p.key.file)
		if p.work.Changed() {
			x.node.reportRepair(p.group, model.RepairedLog)
		}
		p.done = !p.again
		if p.again {
			p.work, p.again = p.replica.Ledger.BeginRepair(p.key.file), false
		}
		if p.replica != nil {
			x.node.applier.work.add(p.replica)
		}
	}
}

// pause delays a repair that can't proceed, and publishes why.
func (x *repairer) pause(p *logRepair, missing string) {
	now := x.node.Opts.Clock.Monotonic()
	if !p.stuck {
		p.stuck, p.stuckSince, p.loggedAt = true, now, 0
	}
	x.setMissing(p.key, missing)
	p.resumeAt = now.Add(repairPause)
	if now.Sub(p.stuckSince) < repairStuckAfter {
		return
	}
	p.resumeAt = now.Add(failurePause)
	if p.loggedAt == 0 || now.Sub(p.loggedAt) >= time.Minute {
		p.loggedAt = now
		p.log.Error(`the repair can't proceed; see "A file is damaged" in docs/operations/recovery.md`,
			"missing", missing)
	}
}

// beginRound sends the repair's request to the peers.
func (x *repairer) beginRound(p *logRepair, now raft.Monotonic) {
	n := x.node
	if request := p.work.Request(); !bytes.Equal(request, p.request) {
		x.lastNumber++
		p.request, p.number = request, x.lastNumber
	}
	p.asking, p.awaited, p.roundEnds = true, nil, now.Add(repairTimeout)
	p.askedAt = now
	h := callHead{kind: callRepair, group: p.group.ID, fingerprint: config.Fingerprint(p.group),
		boot: n.Boot, number: p.number}
	for _, peer := range n.Links.PeerIDs() {
		link := n.Links.CallLink(peer)
		if link != nil && n.Links.HasLink(peer) && (p.source == raft.None || p.source == peer) {
			p.awaited = append(p.awaited, peer)
			link.PushCall(h.append(nil), p.request, nil)
		}
	}
}

// endRound ends a round in which no peer has supplied what is missing.
func (x *repairer) endRound(p *logRepair) {
	p.asking = false
	if p.source != raft.None {
		p.source = raft.None
		return
	}
	missing, trimmed := p.work.EndRound(x.node.Links.PeerIDs())
	if trimmed != nil {
		x.trimPastDamage(p.replica, *trimmed)
	}
	if p.replica != nil || p.work.Request() != nil {
		x.pause(p, missing)
	} else {
		x.progressed(p)
	}
}

// receive handles a frame of a repair's call. Receiver.
func (x *repairer) receive(from raft.NodeID, h callHead, body []byte) {
	m := x.node.snapshots
	if h.kind == callRepairAnswer {
		m.tell(repairAnswered{from, h, body})
		return
	}
	if m.queuedCopies.Add(1) > maxQueuedCopies {
		m.queuedCopies.Add(-1)
		x.node.answerCall(from, repairAnswerHead(h), nil)
		return
	}
	m.tell(repairAsked{from, h, body})
}

// repairAnswerHead returns the head of the answer to a repair's call.
func repairAnswerHead(call callHead) callHead {
	return callHead{kind: callRepairAnswer, group: call.group, boot: call.boot, number: call.number}
}

// answer returns the answer to a peer's request, or nil if this node has none.
func (x *repairer) answer(from raft.NodeID, h *callHead, request []byte) []byte {
	n := x.node
	held := slices.ContainsFunc(n.records.HeldGroups(), func(g model.HeldGroup) bool {
		return g.ID == h.group && config.Fingerprint(g) == h.fingerprint
	})
	isCatalog := h.group == catalog.GroupID && n.Self.HasCatalog()
	if (!held && !isCatalog) || n.Self.ClusterFile().Group(h.group).Claim != 0 {
		return nil
	}
	source, r := ledger.RepairSource{FS: n.Opts.FS, Dir: n.GroupDir(h.group)}, n.Replica(h.group)
	if r != nil && !r.Failed() {
		source.Ledger, source.LeaderTerm = r.Ledger, r.leaderTerm()
	}
	for _, p := range x.logs {
		if p.key == (repairKey{group: h.group}) {
			source.Repair = p.work
		}
	}
	if term := ledger.RepairTerm(request); source.LeaderTerm != 0 && source.LeaderTerm < term {
		// An open replica would answer a heartbeat like this.
		rejection := raft.Message{Type: raft.MsgHeartbeatResp, From: from, To: n.ID(), Term: term, Reject: true}
		if r.inbox.push(inbound{message: rejection}) {
			r.raftLoop.work.Add(r)
		}
	}
	answer, err := ledger.AnswerRepair(source, request)
	if err != nil {
		n.Opts.Logger.Warn("a peer's request is not answered", "peer", from, "err", err)
	}
	if source.LeaderTerm != 0 && source.LeaderTerm != r.leaderTerm() {
		return nil
	}
	return answer
}

// leaderTerm returns the term in which the replica leads, or 0. Any goroutine.
func (r *Replica) leaderTerm() raft.Term {
	if role := r.roles.load(); role.Role == raft.Leader {
		return role.Term
	}
	return 0
}

func (x *repairer) takeAnswer(from raft.NodeID, h *callHead, body []byte) {
	i := slices.IndexFunc(x.logs, func(p *logRepair) bool { return p.number == h.number && p.group.ID == h.group })
	if i < 0 || h.boot != x.node.Boot {
		return
	}
	p := x.logs[i]
	if p.stepping || !bytes.Equal(p.work.Request(), p.request) {
		return
	}
	p.awaited = slices.DeleteFunc(p.awaited, func(id raft.NodeID) bool { return id == from })
	if len(body) == 0 {
		return
	}
	if err := p.work.Receive(from, body); err != nil {
		p.log.Warn("a peer's answer is not used", "peer", from, "err", err)
	}
	if p.work.Request() == nil {
		p.source = from
		x.progressed(p)
	}
}

// progressed ends a repair's wait.
func (x *repairer) progressed(p *logRepair) {
	p.asking, p.stuck, p.resumeAt = false, false, 0
	x.setMissing(p.key, "")
}

// trimPastDamage makes a running replica's log begin at a peer's base, as the peers have trimmed
// the damaged entry. A machine first needs a state that no longer depends on that entry. If the
// trim is not possible yet, it is retried after the next round.
func (x *repairer) trimPastDamage(r *Replica, base raft.Base) {
	at := base.ID.Index
	if uint64(at) > r.progress.applyLimit.Load() || r.snapshots.installing.Load() {
		return
	}
	if r.opts.Factory != nil && !x.node.snapshots.ensureStatePast(r, at) {
		return
	}
	r.writes.RunJob(func() error {
		moved, err := r.Ledger.TrimTo(base)
		if moved {
			r.tell(damageTrimmed{base})
			r.Log.Warn("damaged entries that the peers have trimmed were removed", "first", uint64(at)+1)
		}
		if errors.Is(err, ledger.ErrNoSpace) {
			return nil
		}
		return err
	})
}
