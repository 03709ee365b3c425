package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// formatEntry is a committed entry that activated an entry format.
type formatEntry struct {
	index  raft.Index
	format uint32
}

// formatRequest is the operator's request that a group's leader activate an entry format. It is retried
// until it succeeds or its deadline passes.
type formatRequest struct {
	fault  int
	at     int
	format uint32
	until  time.Duration
	// apart selects the node to isolate once the format can be raised, and away is for how long.
	apart cutOff
	away  time.Duration
	// feed is until when the leader gets more writes than its log retains, so that an isolated
	// follower needs a snapshot.
	feed time.Duration
	done bool
	// asked is set once a leader has been given the request.
	asked bool
	outstanding[*request.Pending, node.Proposed]
}

// cutOff selects the node to isolate while a format is raised.
type cutOff uint8

const (
	nobody    cutOff = iota
	theLeader        // which appends an entry that the others replace
	aFollower        // which learns of the format late, perhaps from a snapshot
)

// startRollingUpgrade starts a rolling upgrade to a newer binary; nodes that have never run may be left out.
// The operator asks for the new format from the start, when hardly any node supports it. In half of the upgrades from
// the previous release, the operator waits until well after the last node, so that a raise without a request shows.
func (w *World) startRollingUpgrade(i int, f *Fault, r *rand.Rand) {
	w.program++
	plotted, apart, away := r.IntN(groupCount), [...]cutOff{nobody, theLeader}[r.IntN(2)],
		between(r, 600*time.Millisecond, 4*time.Second)
	if w.Plan.Large && r.IntN(2) == 0 {
		plotted, apart, away = logAt, aFollower, 2*time.Second+away/2
	}
	for _, l := range w.hosts {
		after := time.Duration(r.Int64N(int64(f.For)))
		if l.format >= w.program {
			continue // It keeps running, and so does not forget that it has formed the cluster.
		}
		if l.boots > 0 || r.IntN(2) == 0 {
			w.schedule.add(w.Now()+after, upgradeEvent, l.number, int(w.program))
		}
	}
	from := w.Now()
	if w.program == datadir.HighestFormat && r.IntN(2) == 0 {
		from += f.For + 2*electionTimeout
	}
	for at := range groupCount {
		x := &formatRequest{fault: i, at: at, format: w.program, until: from + 3*f.For}
		if at == plotted {
			x.apart, x.away = apart, away
		}
		w.raises = append(w.raises, x)
		w.schedule.add(from, raiseEvent, 0, len(w.raises)-1)
	}
}

// upgrade returns a node a binary that supports a format. It takes effect at the node's next start
// at the latest.
func (w *World) upgrade(l *host, format uint32) {
	l.format = max(l.format, format)
	if !l.up() || w.calm {
		return
	}
	l.die(w.random.IntN(3) > 0)
	l.restartIn(time.Duration(w.random.Int64N(int64(300 * time.Millisecond))))
}

// pollFormatRequest polls a request to raise a format, and retries it if needed.
func (w *World) pollFormatRequest(i int) {
	x := w.raises[i]
	if w.calm {
		return
	}
	feeding, late := w.Now() < x.feed, w.Now() > x.until && x.pending == nil
	if x.done = x.done || w.raised(x); (x.done || late) && !feeding {
		return
	}
	w.schedule.add(w.Now()+pollEvery, raiseEvent, 0, i)
	l := w.highestTermLeader(x.at)
	if l == nil || l.paused > w.Now() {
		return
	}
	if feeding && x.done {
		w.burst(l, x.at, 3)
	}
	if x.pending == nil && !x.done && !late {
		if x.apart != nobody && w.allKnow(x) {
			w.cutApart(x, l)
		}
		if !x.asked && x.at == kvAt && w.allKnow(x) {
			w.coverage.add(upgradedWithoutRaise)
		}
		x.submit(l)
	}
}

func (x *formatRequest) submit(leader *host) {
	if p, err := leader.groups[x.at].SubmitFormat(x.format); err == nil {
		x.pending, x.of, x.life = p, leader, leader.life
		x.asked = true
	}
}

// allKnow reports whether all members are up and support the format.
func (w *World) allKnow(x *formatRequest) bool {
	return !slices.ContainsFunc(w.laws.members[x.at].last().Configuration.Members, func(m raft.Member) bool {
		l := w.hosts[w.number(m.ID)]
		return !l.up() || l.knows < x.format
	})
}

// cutApart cuts the leader, or another member, off from all others. Connections stay up.
func (w *World) cutApart(x *formatRequest, leader *host) {
	from := leader
	if x.apart == aFollower {
		x.feed = w.Now() + x.away
	}
	for _, m := range w.laws.members[x.at].last().Configuration.Members {
		if x.apart == aFollower && m.ID != leader.id {
			from = w.hosts[w.number(m.ID)]
		}
	}
	c := &w.targets[x.fault]
	for _, l := range w.hosts {
		if l != from {
			c.ways = append(c.ways, way{l.number, from.number}, way{from.number, l.number})
		}
	}
	for _, d := range c.ways {
		w.countLinkFault(d, Isolate, 1)
	}
	w.note(traceEntry{
		what:  faultBegan,
		fault: x.fault,
		lane:  from.number,
		ways:  c.ways,
		text:  "isolation while a format is raised",
	})
	w.schedule.add(w.Now()+x.away, faultEndEvent, 0, x.fault)
	x.apart = nobody
}

// raised polls the pending request, and reports whether the format is active.
func (w *World) raised(x *formatRequest) bool {
	known, err := x.poll()
	if !known {
		return false
	}
	var refused *node.FormatRefusedError
	if errors.As(err, &refused) &&
		slices.ContainsFunc(refused.Laggards, func(l model.Laggard) bool { return l.Knows > 0 }) {
		w.coverage.add(formatRefused)
	}
	if err == nil && !x.of.lost && w.laws.formatAt(x.at, raft.Index(len(w.laws.committed[x.at]))) < x.format {
		w.violate(fmt.Errorf("law 5: %s says that format %d is in force in group %d, and no such entry is committed",
			x.of.id, x.format, x.at+1))
	}
	return err == nil
}

// tryOlder starts the previous binary on a node whose log has entries in a newer format. That
// binary has to refuse the log, and the newer one must then continue as if nothing had happened.
func (w *World) tryOlder(l *host, away time.Duration) bool {
	older := l.knows - 1
	behind := slices.ContainsFunc(l.groups[:], func(g *replica.Group) bool {
		return g.Ledger().FormatAt(g.Synced()) > older
	})
	if older < ledger.FormatInitial || !behind || !l.isHealthy() || l.rotten ||
		l.full || l.diskFaults > 0 || l.disk.Crashed() {
		return false
	}
	l.die(true)
	active, newest := w.active, l.format
	w.active, l.format = nil, older
	err := l.Start()
	w.active, l.format = active, newest
	var unknown *ledger.FormatError
	switch {
	case errors.As(err, &unknown):
		w.coverage.add(oldProgramRefused)
		l.Err = nil
		l.Kill()
	case l.repairing != nil && l.corruption.active: // It found the damage first, and refuses because of that.
		l.Kill()
	case err != nil:
		w.violate(err)
	case l.node != nil:
		w.violate(fmt.Errorf("%s was started with a program that knows formats up to %d, "+
			"and went on with a log in which a higher one is in force", l.id, older))
	}
	l.restartIn(away)
	return true
}

// checkFormatSupported checks the format that is active after a replica's last entry. Whenever it changes,
// every member that the replica knows of must support it.
func (k *laws) checkFormatSupported(l *host, at int) {
	g, seen := l.groups[at], &l.seen[at]
	before, now := seen.format, g.Ledger().Format()
	seen.format = now
	if now == before {
		return
	}
	switch {
	case before == 0: // the node has just started
	case now < before:
		k.world.coverage.add(formatTruncated)
	case g.Ledger().FormatAt(g.Ledger().BaseID().Index) == now:
		k.world.coverage.add(snapshotOverFormat)
	}
	in := g.Members()
	if base := g.Ledger().Base(); base.ID.Index > in.ID.Index { // the log was reset, and the core may not know yet
		in.Configuration = base.Configuration
	}
	for _, m := range in.Configuration.Members {
		if x := k.world.hosts[k.world.number(m.ID)]; x.id == m.ID && x.knows < now && !l.lost {
			k.world.violate(fmt.Errorf(
				"format: %s has format %d in force in group %d, and %s, a member, knows them up to %d",
				l.id, now, at+1, x.id, x.knows))
		}
	}
}

// commitsFormat records a committed Format entry, and checks that it raises the format.
func (k *laws) commitsFormat(l *host, at int, rec *ledger.Record) {
	to := binary.LittleEndian.Uint32(rec.Body)
	if from := k.formatAt(at, rec.ID.Index); to <= from {
		k.world.violate(fmt.Errorf(
			"format: %s takes %s of group %d for committed, which puts format %d in force after %d",
			l.id, rec.ID, at+1, to, from))
	}
	if !k.world.mayRaise(at, to) {
		k.world.violate(fmt.Errorf("format: %s of group %d raises the format to %d, which nobody has asked for",
			rec.ID, at+1, to))
	}
	k.formats[at] = append(k.formats[at], formatEntry{rec.ID.Index, to})
	k.world.coverage.add(formatRaised)
	if k.world.formsAt(at, to) {
		k.world.coverage.add(formatAtFormation)
	}
}

// mayRaise reports whether a group has a reason to raise its format. One above the base format ends downgrades.
func (w *World) mayRaise(at int, to uint32) bool {
	asked := func(x *formatRequest) bool { return x.asked && x.at == at && x.format == to }
	return slices.ContainsFunc(w.raises, asked) || (at == kvAt && to == datadir.BaseFormat) || w.formsAt(at, to)
}

// formsAt reports whether a group may begin at a format above the base format. Only the store may, and only if no
// founder has run the previous release.
func (w *World) formsAt(at int, format uint32) bool {
	return at == kvAt && format == datadir.HighestFormat && !w.Plan.hasOlderFounder()
}

// checkBaseFormat checks that a committed command of the store is not in a format below the base format.
func (k *laws) checkBaseFormat(rec *ledger.Record) {
	if format := k.formatAt(kvAt, rec.ID.Index); format < datadir.BaseFormat {
		k.world.violate(fmt.Errorf("format: the store's command %s is in format %d, below the base format", rec.ID, format))
	}
}

// formatAt returns the format that is active after a committed entry.
func (k *laws) formatAt(at int, i raft.Index) uint32 {
	format := uint32(ledger.FormatInitial)
	for _, e := range k.formats[at] {
		if e.index <= i {
			format = e.format
		}
	}
	return format
}

// checkFormatAgrees checks that a replica agrees with all others on the format after a committed entry.
func (k *laws) checkFormatAgrees(l *host, at int, commit raft.Index) {
	if got, want := l.groups[at].Ledger().FormatAt(commit), k.formatAt(at, commit); got != want && !l.lost {
		k.world.violate(fmt.Errorf(
			"format: %s has format %d in force behind entry %d of group %d, where by what is committed it is %d",
			l.id, got, commit, at+1, want))
	}
}
