package sim

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// laws is the invariant checker. It records everything that was committed and applied, and checks
// each replica against that after every event on its node.
type laws struct {
	// leaseClock checks the readings of the store's lease clock.
	leaseClock leaseClockCheck
	world      *World
	// committed are the entries of each group that some replica has considered committed, by index - 1.
	committed [groupCount][]committedEntry
	// keep is the first entry of the log that the committed trims retain.
	keep raft.Index
	// members are the groups' configurations.
	members [groupCount]membership
	// formats are the committed entries that activated an entry format.
	formats [groupCount][]formatEntry
	// applied are the entries that some machine has applied, by index - 1; zero where an index has no
	// command.
	applied []appliedEntry
	// compactions counts, by revision, the clients' compaction requests that were not refused. The
	// store may compact to the same revision by itself later.
	compactions map[model.Revision]int
	retention
	packs packChecks
	// indexOf is where an entry or a put in a pack was committed, by the checksum of its body.
	indexOf [groupCount]map[uint64]raft.Index
	// told holds the entries that only a leader has acknowledged.
	told acknowledgements
	// appendRuns are the runs of appends whose order is checked.
	appendRuns []*appendRun
	// segments caches the names of segment files.
	segments map[segmentFile]string
}

// committedEntry is an entry as it was on the first replica that considered it committed.
type committedEntry struct {
	term     raft.Term
	checksum uint32
	body     uint64 // its checksum
	kind     raft.Kind
	position raft.Position
	end      raft.Position
	// in is that replica's term: the entry was committed in it or earlier. at is when the commit
	// was observed.
	in raft.Term
	at time.Duration
	// puts has the checksums of the puts in a pack.
	puts []uint64
}

// appliedEntry is a command and its result. data is 0 until the command is applied by a replica
// that has to return the full result.
type appliedEntry struct {
	term        uint64
	body        uint64
	value, data uint64
}

// checkHost checks a node's replicas against the laws. It is called after each turn on the node, so it
// has to be cheap when nothing has changed.
func (k *laws) checkHost(l *host) {
	for at, g := range l.groups {
		seen := &l.seen[at]
		commit, applied := g.Committed(), g.Applied()
		if tip := g.Ledger().Tip(); tip != seen.tip {
			k.moved(l, g, &seen.tip, tip)
			k.checkFormatSupported(l, at)
		}
		if base := g.Ledger().BaseID().Index; base != seen.base {
			l.noteBase(at, seen.commit)
			if at == kvAt {
				k.checkLogAfterSnapshots(l)
				l.checkTrimDurable(base)
				k.world.checkRetainedMessages(l, base)
			}
			seen.base = base
			if seen.commit > 0 {
				k.world.maybeCutPowerSoon(l) // it was trimmed
			}
			if commit > seen.commit {
				k.checkCommit(l, at, commit)
			}
			if at == logAt && base >= k.keep && base > 0 && !l.lost {
				k.world.violate(fmt.Errorf(
					"law 2: the log of %s begins behind %d, and the trims that are committed keep it from %d on",
					l.id, base, k.keep))
			}
		}
		if c := g.Members(); c.ID != seen.configuration {
			before := seen.configuration
			fresh := k.checkConfiguration(l, at, &c)
			if commit > seen.commit {
				k.checkCommit(l, at, commit)
				seen.commit = commit
			}
			if fresh && !l.lost && g.Role().Role == raft.Leader && c.ID.Term == g.Role().Term {
				k.checkProposedConfiguration(l, at, before, &c)
			}
		}
		if commit == seen.commit && applied == seen.applied {
			k.checkReadLease(l, at)
			continue
		}
		if commit < seen.commit || applied < seen.applied {
			k.world.violate(fmt.Errorf("law 6: %s went back from commit %d, applied %d to %d, %d in group %d",
				l.id, seen.commit, seen.applied, commit, applied, g.ID()))
		}
		if commit > seen.commit {
			k.checkCommit(l, at, commit)
		}
		seen.commit, seen.applied = commit, applied
		for _, x := range k.world.hosts {
			k.checkReadLease(x, at)
		}
	}
}

// moved notes where a replica's log ends now, and counts truncations.
func (k *laws) moved(l *host, g *replica.Group, seen *ledger.Tip, tip ledger.Tip) {
	old := *seen
	*seen = tip
	if old.ID.Index == 0 || (old.ID.Term == tip.ID.Term && old.ID.Index <= tip.ID.Index) ||
		old.ID.Index <= g.Ledger().BaseID().Index {
		return
	}
	if term, err := g.Ledger().TermAt(old.ID.Index); err == nil && term == old.ID.Term {
		return
	}
	k.world.maybeCutPowerSoon(l)
	k.world.coverage.add(truncation)
	// An empty log was reset, and the core may not know yet.
	if c, base := g.Members().ID, g.Ledger().BaseID(); c.Index > base.Index && tip.ID != base {
		if term, err := g.Ledger().TermAt(c.Index); err != nil || term != c.Term {
			k.world.violate(fmt.Errorf("law 7: the log of %s was truncated and ends with %s in group %d, "+
				"and the configuration of %s, which it does not hold, is still in force", l.id, tip.ID, g.ID(), c))
		}
	}
	if raft.Position(worldSegment) < old.End && tip.End/worldSegment < (old.End-1)/worldSegment {
		k.world.coverage.add(truncationAcrossSegments)
	}
}

// checkStartDurable checks that the state with which a node starts is durable. The node makes promises based
// on what it has read, so that has to survive a power cut.
func (k *laws) checkStartDurable(l *host) {
	if l.lost || l.excused || l.disk.Crashed() {
		return
	}
	for at, g := range l.groups {
		if _, clean := l.disk.Synced(groupFile(at)); !clean && !k.checkHardStateDurable(l, at) {
			continue
		}
		k.checkLastEntryDurable(l, at, g.Ledger())
		k.checkStillOnQuorum(l, at)
	}
}

// checkHardStateDurable checks that a power cut would leave the hard state that a node has just read.
func (k *laws) checkHardStateDurable(l *host, at int) bool {
	now, err := l.groupState(at, disk.Everything)
	var then *ledger.Inspection
	if err == nil {
		then, err = l.durableState(at)
	}
	if err != nil {
		k.world.violate(fmt.Errorf("law 5: %s starts group %d, and a power cut would leave no group file: %w",
			l.id, at+1, err))
		return false
	}
	if now.State != then.State || now.LedgerEpoch != then.LedgerEpoch {
		k.world.violate(fmt.Errorf(
			"law 5: %s starts group %d with %+v in epoch %d, and a power cut would leave %+v in %d",
			l.id, at+1, now.State, now.LedgerEpoch, then.State, then.LedgerEpoch))
	}
	return true
}

// checkLastEntryDurable checks that the last entry with which a log starts is durable.
func (k *laws) checkLastEntryDurable(l *host, at int, log *ledger.Ledger) {
	last := log.Last()
	if last.Index == log.BaseID().Index {
		return
	}
	var rec ledger.Record
	var err error
	l.disk.Peek(func() { rec, err = log.Record(last.Index) })
	if err == nil && !l.durable(at, rec.Position, rec.End(), rec.Checksum) {
		k.world.violate(fmt.Errorf("law 5: %s starts group %d with %s, and a power cut would take it away",
			l.id, at+1, last))
	}
}

// checkCommit checks that a replica agrees with the others on what is committed. The checksum of an
// entry covers all entries before it.
func (k *laws) checkCommit(l *host, at int, commit raft.Index) {
	known := &k.committed[at]
	log := l.groups[at].Ledger()
	if base := log.BaseID(); base.Index > raft.Index(len(*known)) {
		k.world.violate(fmt.Errorf("law 2: the log of %s begins at %s in group %d, and only %d entries were committed",
			l.id, base, at+1, len(*known)))
		return
	}
	fresh := commit > raft.Index(len(*known))
	for i := raft.Index(len(*known)) + 1; i <= commit; i++ {
		rec, err := l.record(at, i)
		if err != nil {
			k.unreadable(l, at, i, err)
			return
		}
		*known = append(*known, committedEntry{rec.ID.Term, rec.Checksum, ledger.BodyChecksum(rec.Body), rec.Kind,
			rec.Position, rec.End(), l.groups[at].Role().Term, k.world.Now(), nil})
		k.checkNewCommit(l, at, &rec)
	}
	if commit == 0 {
		return
	}
	want := (*known)[commit-1]
	if role := l.groups[at].Role(); fresh && role.Role == raft.Leader && want.term < role.Term {
		k.world.violate(fmt.Errorf("law 2: %s leads group %d in term %d and takes %d(t%d) for committed, "+
			"the entry of an earlier term, before one of its own: another may be elected that lacks it",
			l.id, at+1, role.Term, commit, want.term))
	}
	term, err := log.TermAt(commit)
	if err != nil {
		k.unreadable(l, at, commit, err)
		return
	}
	sum, ok := log.ChecksumAt(raft.EntryID{Index: commit, Term: term})
	if term != want.term || (ok && sum != want.checksum) {
		k.world.violate(fmt.Errorf(
			"law 2: %s takes %d(t%d) with checksum %08x for committed in group %d, others %d(t%d) with %08x",
			l.id, commit, term, sum, at+1, commit, want.term, want.checksum))
	}
	k.checkFormatAgrees(l, at, commit)
}

// checkNewCommit checks an entry that is committed for the first time.
func (k *laws) checkNewCommit(l *host, at int, rec *ledger.Record) {
	w := k.world
	k.checkNotAhead(at, rec)
	if rec.Kind == raft.KindTrim {
		if keep, err := raft.DecodeTrim(rec.Body); err == nil && at == logAt {
			w.trimmed(keep)
			k.checkTrim(keep, rec.ID.Index, rec.Time)
			k.keep = max(k.keep, keep)
		}
	}
	if holders, enough := w.held(at, rec.ID.Index); !enough {
		w.violate(fmt.Errorf(
			"law 2: %s takes %s for committed in group %d, and those on which it is durable are no quorum of %v: %v",
			l.id, rec.ID, at+1,
			k.members[at].possible(), holders))
	}
	switch rec.Kind {
	case raft.KindData:
		sum := ledger.BodyChecksum(rec.Body)
		k.indexOf[at][sum] = rec.ID.Index
		if at == kvAt {
			k.checkBaseFormat(rec)
			k.commitsPack(rec)
			k.checkCompaction(l, rec)
		} else {
			k.checkAckedPosition(l, rec.ID.Index, sum)
		}
	case raft.KindConfig:
		k.commitsConfiguration(l, at, rec)
	case raft.KindFormat:
		k.commitsFormat(l, at, rec)
	}
}

// held returns the nodes that would have a committed entry after any power cut now, and reports
// whether they are a quorum of a configuration that could have committed it.
func (w *World) held(at int, i raft.Index) (holders []raft.NodeID, enough bool) {
	for _, x := range w.hosts {
		if x.boots > 0 && x.holds(at, i) {
			holders = append(holders, x.id)
		}
	}
	return holders, slices.ContainsFunc(w.laws.members[at].possible(), func(c raft.ConfigurationEntry) bool {
		return isQuorum(&c.Configuration, func(id raft.NodeID) bool {
			return slices.Contains(holders, id) || w.isLost(id)
		})
	})
}

// checkStillOnQuorum checks that what was committed is still on a quorum, after a node's log was
// read from its disk or replaced.
func (k *laws) checkStillOnQuorum(l *host, at int) {
	last := raft.Index(len(k.committed[at]))
	if last == 0 {
		return
	}
	if holders, enough := k.world.held(at, last); !enough {
		k.world.violate(fmt.Errorf("law 2: entry %d of group %d is committed, "+
			"and when the log of %s had been read again those on which it was durable were no quorum of %v: %v",
			last, at+1, l.id, k.members[at].possible(), holders))
	}
}

// unreadable handles an entry that a replica can't read. That is a violation unless its disk is at
// fault, or a snapshot has just replaced the log.
func (k *laws) unreadable(l *host, at int, i raft.Index, err error) {
	var compacted *ledger.CompactedError
	if l.lost || l.disk.Crashed() || l.excused || errors.As(err, &compacted) {
		return
	}
	k.world.violate(fmt.Errorf("%s can't show entry %d of group %d, which it takes for committed: %w",
		l.id, i, at+1, err))
}

// holds reports whether a node would have a committed entry after any power cut now. A disk that
// has lost data counts as having it, because the fault budget allows for that loss.
func (l *host) holds(at int, i raft.Index) bool {
	if l.lost || l.gone || l.cameBackEmpty || i <= l.takenBack[at] {
		return true
	}
	if l.up() && l.groups[at] != nil {
		l.base[at] = l.groups[at].Ledger().BaseID()
	}
	if i <= l.base[at].Index {
		return true
	}
	e := &l.world.laws.committed[at][i-1]
	if l.up() && l.groups[at] != nil {
		if log := l.groups[at].Ledger(); log.Last().Index < i {
			return false // its bytes are still there, but it was truncated
		}
	}
	return l.durable(at, e.position, e.end, e.checksum)
}

// durable reports whether a record is durable on the host's disk. It searches all ledger
// directories: a snapshot starts a new one, and each failed installation uses up an epoch.
func (l *host) durable(at int, begin, end raft.Position, checksum uint32) bool {
	k := &l.world.laws
	return l.corruption.records[checksum] ||
		l.inLedger(at, func(epoch uint32) bool { return k.holdsRecord(l, at, epoch, begin, end, checksum) })
}

// inLedger reports whether found is true for one of a group's ledger directories. It tries the
// directory of the last match first.
func (l *host) inLedger(at int, found func(epoch uint32) bool) bool {
	if found(l.epochs[at]) {
		return true
	}
	var names []string
	l.disk.Peek(func() { names, _ = l.disk.List(groupDir(at)) })
	for _, name := range names {
		number, is := strings.CutPrefix(name, "ledger-")
		epoch, err := strconv.ParseUint(number, 16, 32)
		if is && err == nil && uint32(epoch) != l.epochs[at] && found(uint32(epoch)) {
			l.epochs[at] = uint32(epoch)
			return true
		}
	}
	return false
}

// segmentFile is a segment of a group's log.
type segmentFile struct {
	at     int
	epoch  uint32
	number raft.Position
}

// segment returns the name of the file that holds a position. Names are cached, because it is
// called often.
func (k *laws) segment(at int, epoch uint32, begin raft.Position) string {
	file := segmentFile{at, epoch, begin / worldSegment}
	name, known := k.segments[file]
	if !known {
		name = fmt.Sprintf("data/groups/%016x/ledger-%08x/%016x.seg", at+1, epoch, file.number)
		k.segments[file] = name
	}
	return name
}

// holdsRecord reports whether the record in [begin, end) is durable in a ledger directory.
func (k *laws) holdsRecord(l *host, at int, epoch uint32, begin, end raft.Position, checksum uint32) bool {
	raw, ok := l.durableBytes(k.segment(at, epoch, begin), localPage+int64(begin%worldSegment), int64(end-begin))
	if !ok {
		return false
	}
	got, _, err := ledger.DecodeRecord(raw)
	return err == nil && got.Checksum == checksum
}

// checkApplied checks that all machines apply the same entries with the same results.
func (k *laws) checkApplied(l *host, entries []statemachine.Entry, results []statemachine.Result) {
	for i := range entries {
		e := &entries[i]
		for statemachine.Index(len(k.applied)) < e.Index {
			k.applied = append(k.applied, appliedEntry{})
		}
		got := appliedEntry{term: e.Term, body: ledger.BodyChecksum(e.Body), value: results[i].Value}
		if !e.Unheard {
			got.data = digest(&results[i])
		}
		known := &k.applied[e.Index-1]
		if *known == (appliedEntry{}) {
			*known = got
			k.checkFirstResult(l, e, &results[i], known)
			k.world.recordEndedLeases(e, got.value)
			k.world.appliesFirst(e, known)
			continue
		}
		if known.data == 0 || got.data == 0 {
			known.data = max(known.data, got.data)
			got.data = known.data
		}
		if *known != got {
			k.world.violate(fmt.Errorf("law 4: %s applied entry %d of term %d with body %08x and result %d %016x, "+
				"another replica one of term %d, %08x, %d %016x",
				l.id, e.Index, got.term, got.body, got.value, got.data,
				known.term, known.body, known.value, known.data))
		}
	}
	k.appliedDurably(l, entries)
}

// appliedDurably checks that the entries a machine has applied are durable on the same disk. After
// a power cut the machine must not be ahead of its log.
func (k *laws) appliedDurably(l *host, entries []statemachine.Entry) {
	if !l.up() || l.lost || l.disk.Crashed() || len(entries) == 0 {
		return
	}
	last := raft.Index(entries[len(entries)-1].Index)
	if known := k.committed[kvAt]; int(last) <= len(known) && !l.holds(kvAt, last) {
		k.world.violate(fmt.Errorf(
			"law 12: %s has applied entry %d of group %d, and a power cut would take it from its log",
			l.id, last, kvAt+1))
	}
}

// checkLeaderComplete checks that a leader has every entry that was committed in an earlier term.
// One that was elected late may lack those of later ones.
func (k *laws) checkLeaderComplete(l *host, at int, term raft.Term) {
	for _, x := range k.world.hosts { // pick up what other nodes' turns have just committed
		if x.up() && x != l {
			k.checkHost(x)
		}
	}
	k.checkElection(l, at, term)
	known := k.committed[at]
	log := l.node.Group(groupName(at)).Ledger()
	last := raft.Index(len(known))
	for last > 0 && known[last-1].in >= term {
		last--
	}
	if last == 0 {
		return
	}
	if base := log.BaseID(); base.Index > last {
		return
	}
	if got, err := log.TermAt(last); err != nil || got != known[last-1].term {
		k.world.violate(fmt.Errorf(
			"law 3: %s leads group %d in term %d without the committed %d(t%d): it has term %d there (%v)",
			l.id, at+1, term, last, known[last-1].term, got, err))
	}
}

// checkLeaderReady checks that a leader that reports itself ready has applied everything committed in earlier
// terms, and is a voter. A non-voter may be elected, because its log may be what keeps the others
// from electing a leader. It transfers leadership once a configuration that is not joint is
// committed (docs/internals/safety.md).
func (k *laws) checkLeaderReady(l *host, at int, term raft.Term) {
	if c := l.node.Group(groupName(at)).Members(); l.node.Group(groupName(at)).Committed() >= c.ID.Index &&
		!c.Configuration.Joint && !c.Configuration.IsVoter(l.id) {
		k.world.violate(fmt.Errorf(
			"law 7: %s goes on to lead group %d in term %d, and has no vote in %v, which it knows to be committed",
			l.id, at+1, term, c.Configuration))
	}
	known := k.committed[at]
	last := len(known)
	for last > 0 && known[last-1].term >= term {
		last--
	}
	if applied := l.node.Group(groupName(at)).Applied(); applied < raft.Index(last) {
		k.world.violate(fmt.Errorf(
			"law 3: %s is ready to lead group %d in term %d, and has applied %d of %d entries of earlier terms",
			l.id, at+1, term, applied, last))
	}
}

// checkElection checks that a quorum of the leader's own configuration has voted for it, each by the
// directory that the configuration names.
func (k *laws) checkElection(l *host, at int, term raft.Term) {
	w, c := k.world, l.node.Group(groupName(at)).Members()
	voted := func(id raft.NodeID) bool {
		v, ok := w.votes[ballot{id, raft.GroupID(at + 1), term}]
		m, _ := c.Configuration.Member(id)
		return id == l.id || (ok && v.choice == l.id && (m.Directory == [16]byte{} || m.Directory == v.directory))
	}
	if !isQuorum(&c.Configuration, voted) {
		w.violate(fmt.Errorf("law 7: %s leads group %d in term %d, and those who voted for it are no quorum of %v",
			l.id, at+1, term, c.Configuration))
	}
}

func groupName(at int) string { return [...]string{kvGroup, logGroup}[at] }

// checkAcknowledgement checks that what a client is told of a write is what was committed.
func (k *laws) checkAcknowledgement(l *host, o *operation, out node.Proposed) {
	k.checkAckLevel(l, o, out)
	if out.Ack == node.AckLeader {
		return // it need not be committed yet
	}
	known := k.committed[o.group]
	if applied := l.groups[o.group].Applied(); o.forwarded && applied < out.Index {
		k.world.violate(fmt.Errorf(
			"%s acknowledges entry %d of group %d and has applied %d: a local read would not show the write",
			l.id, out.Index, o.group+1, applied))
	}
	if raft.Index(len(known)) < out.Index {
		if l.lost || l.excused {
			return // it is unreadable here, and no other replica has committed it yet
		}
		k.world.violate(fmt.Errorf("law 5: %s acknowledges %d(t%d) of group %d, and only %d entries are committed",
			l.id, out.Index, out.Term, o.group+1, len(known)))
		return
	}
	e := &known[out.Index-1]
	if e.term != out.Term || !e.holds(o.sum) || e.position != out.Position || e.kind != raft.KindData {
		k.world.violate(fmt.Errorf("law 5: %s acknowledges %d(t%d) of group %d with body %08x at %d; "+
			"committed there is one of term %d with %08x at %d",
			l.id, out.Index, out.Term, o.group+1, o.sum, out.Position, e.term, e.body, e.position))
	}
	k.checkOwnResult(l, o, out)
}

// checkNoneWaiting checks that no request still waits for an entry that its node has applied. It runs after
// each turn of an applier.
func (k *laws) checkNoneWaiting(l *host) {
	check := func(o *operation) {
		if o.forwarded || o.ack == node.AckAll {
			return // the leader's reply may still be in flight, or a voter lags
		}
		if i := k.indexOf[o.group][o.sum]; o.unique() && i > 0 && i <= l.groups[o.group].Applied() {
			k.world.violate(fmt.Errorf("%s has applied entry %d of group %d, and whoever proposed it there still waits",
				l.id, i, o.group+1))
		}
	}
	for _, c := range l.waiting {
		check(&c.op)
	}
	for _, d := range l.ownRequests {
		check(&d.op)
	}
}
