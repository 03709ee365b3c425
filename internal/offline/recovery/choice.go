package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// A group continues from the log whose last entry has the highest term, and then the highest index. As
// in an election, that log has every committed entry that any survivor has. Where it is damaged, other
// survivors' entries precede the intact part: logs that share an entry share all earlier ones.

// choice is the log and state from which a group continues.
type choice struct {
	group datadir.Group
	// runs are in the order of the log. Each one's base is in the run before it, or directly follows it.
	runs []*run
	// snapshot is the state from which the machine starts, if snapshotOf is not nil.
	snapshot   snapshot.Meta
	snapshotOf *survivingReplica
	// inPlace: the recovered node's own replica is used as it is. keepsState: so is its stored state.
	inPlace, keepsState bool

	first rebuild.FirstCommand
	// staged is the directory of the new replica, once it is built.
	staged string
}

func (c *choice) top() *run           { return c.runs[len(c.runs)-1] }
func (c *choice) last() ledger.Tip    { return c.top().last }
func (c *choice) entries() raft.Index { return c.last().ID.Index - c.runs[0].base.ID.Index }

func (c *choice) has(id raft.EntryID) bool {
	for i, r := range c.runs {
		// Beyond the next run's base, this one may have other entries.
		if (i == len(c.runs)-1 || id.Index < c.runs[i+1].base.ID.Index) && r.has(id) {
			return true
		}
	}
	return false
}

// choose returns the most advanced choice for a group. If there is none, the group starts empty.
func (r *recovery) choose(ctx context.Context, g datadir.Group, copies []*survivingReplica) (*choice, error) {
	var runs []*run
	for _, x := range copies {
		runs = append(runs, x.runs...)
	}
	for _, x := range copies {
		if g.Machine { // a snapshot may have arrived ahead of the log
			for _, meta := range x.snapshots.List() {
				runs = append(runs, newRun(x, meta.Base))
			}
		}
	}
	var choices []*choice
	for _, top := range runs {
		choices = append(choices, &choice{group: g, runs: extendBack(top, runs)})
	}
	// Among equals the first survivor comes first, which needs no copy.
	slices.SortStableFunc(choices, func(a, b *choice) int {
		x, y := a.last().ID, b.last().ID
		return cmp.Or(cmp.Compare(y.Term, x.Term), cmp.Compare(y.Index, x.Index), cmp.Compare(a.flaws(), b.flaws()))
	})
	if !g.Machine && len(choices) > 0 && !choices[0].runs[0].rooted {
		// The log has a hole that no survivor fills, so the entries on one side of it are given up.
		slices.SortStableFunc(choices, func(a, b *choice) int { return cmp.Compare(b.entries(), a.entries()) })
	}
	for _, c := range choices {
		if usable, err := r.findState(ctx, c, copies); usable || err != nil {
			return c, err
		}
	}
	return &choice{group: g, runs: []*run{{rooted: true}}}, nil
}

// flaws returns a penalty that ranks choices which end with the same entry.
func (c *choice) flaws() int {
	switch {
	case !c.runs[0].rooted:
		return 2
	case c.top().replica.damaged:
		return 1
	}
	return 0
}

// extendBack returns the runs that lead up to top, from as close to the start of a log as possible.
func extendBack(top *run, all []*run) []*run {
	chain := []*run{top}
	for !chain[0].rooted {
		next := chain[0]
		var best *run
		for _, r := range all {
			adjacent := next.before != nil && r.last.ID.Index+1 == next.base.ID.Index && r.last.Checksum == *next.before
			earlier := r.base.ID.Index < next.base.ID.Index || r.rooted
			better := best == nil || (r.rooted && !best.rooted) ||
				(r.rooted == best.rooted && r.base.ID.Index < best.base.ID.Index)
			if earlier && better && (adjacent || r.has(next.base.ID)) {
				best = r
			}
		}
		if best == nil {
			break
		}
		chain = slices.Insert(chain, 0, best)
	}
	return chain
}

// findState decides where a choice's state comes from, and reports whether there is any.
func (r *recovery) findState(ctx context.Context, c *choice, copies []*survivingReplica) (usable bool, err error) {
	x, base, last := c.top().replica, c.runs[0].base.ID.Index, c.last().ID.Index
	c.inPlace = x.survivor == r.survivors[0] && !x.staged && !x.damaged && len(x.runs) == 1 && c.top() == x.runs[0]
	if !c.group.Machine {
		return true, nil
	}
	c.inPlace = c.inPlace && x.snapshots.End() <= last
	if c.keepsState = c.inPlace && x.applied > 0 && base <= x.applied && x.applied <= last; c.keepsState {
		return true, nil
	}
	if c.inPlace && base == 0 {
		return true, nil
	}
	for _, source := range append([]*survivingReplica{x}, copies...) {
		for _, meta := range slices.Backward(source.snapshots.List()) {
			if !c.has(meta.Base.ID) {
				continue
			}
			if readable, err := r.verify(ctx, source, meta); err != nil {
				return false, err
			} else if readable {
				c.snapshot, c.snapshotOf, c.inPlace = meta, source, c.inPlace && source == x
				return true, nil
			}
		}
	}
	return base == 0, nil
}

// verify reads a snapshot, once.
func (r *recovery) verify(ctx context.Context, x *survivingReplica, meta snapshot.Meta) (readable bool, err error) {
	if readable, known := x.readable[meta.Digest]; known {
		return readable, nil
	}
	reader, err := x.snapshots.Open(meta)
	if err == nil {
		err = errors.Join(rebuild.EachChunk(ctx, reader, func([]byte) error { return nil }), reader.Close())
	}
	if err != nil && !isDamage(err) {
		return false, fmt.Errorf("node: reading %v: %w; nothing was changed", meta, err)
	}
	if err != nil {
		r.notef("%v", err)
	}
	x.readable[meta.Digest] = err == nil
	return err == nil, nil
}

// describe returns a group's part of the report.
func (r *recovery) describe(c *choice, copies []*survivingReplica) GroupReport {
	if len(copies) == 0 {
		return r.describeAbsent(c.group, "it starts empty")
	}
	last := c.last()
	g := GroupReport{Group: c.group, Last: last.ID}
	lostf := func(format string, args ...any) { g.Lost = append(g.Lost, fmt.Sprintf(format, args...)) }
	if last.Time != 0 {
		g.Time = time.Unix(0, last.Time)
	}
	if x := c.top().replica; x != nil {
		g.From = x.survivor.id.Node
		if last.ID.Index == 0 { // a leader's first act is to append an entry
			lostf("no survivor has received any of its entries, so it starts empty")
		}
	} else {
		lostf("nothing usable is left, so it starts empty")
	}
	switch first := c.runs[0]; {
	case first.rooted:
	case !c.group.Machine:
		lostf("the entries up to %d are dropped", first.base.ID.Index)
	case c.snapshot.Base.Format >= datadir.RetainFormat:
		lostf("the entries up to %d are dropped; the state has their effect, but not the messages of streams among them",
			first.base.ID.Index)
	}
	for _, m := range c.top().members.Members {
		if m.Voter || m.WasVoter {
			g.Missing = append(g.Missing, m.ID)
		}
	}
	for _, x := range copies {
		if lost := x.lostAfter(last.ID); lost != "" {
			lostf("%s: %s", x.survivor.dir, lost)
		}
		if x.log != nil && !x.log.State.VotesLost && !last.ID.Less(x.log.State.VoteFloor) {
			g.Missing = slices.DeleteFunc(g.Missing, func(id raft.NodeID) bool { return id == x.survivor.id.MemberID() })
		}
	}
	return g
}

// lostAfter describes the evidence that a replica once held entries after last, or returns "".
func (x *survivingReplica) lostAfter(last raft.EntryID) string {
	if x.log == nil {
		return "its log can't be read, and may have had later entries"
	}
	held := x.runs[len(x.runs)-1].last.ID
	if held.Less(x.log.Durable) && !x.survivor.isProvisional(x.log.Durable.Term) {
		held = x.log.Durable
	}
	switch {
	case x.applied > last.Index:
		return fmt.Sprintf("its stored state has applied entries up to %d, and is the only copy of those after %d",
			x.applied, last.Index)
	case last.Less(held):
		return fmt.Sprintf("its log had entries up to %d, of which those after %d are unusable", held.Index, last.Index)
	case x.snapshots != nil && x.snapshots.End() > last.Index:
		return fmt.Sprintf("its snapshot of entry %d is unusable", x.snapshots.End())
	case x.survivor.journalFault != nil:
		return "its journal can't be read, and may have had later entries"
	}
	return ""
}

// open returns the chosen data, and a function that releases it.
func (c *choice) open(ctx context.Context) (*rebuild.Replica, func(), error) {
	data := &rebuild.Replica{Group: c.group, Base: c.runs[0].base}
	next, stop := iter.Pull2(c.records(ctx))
	data.Records = pulledChunks(next)
	if c.snapshotOf == nil {
		return data, stop, nil
	}
	reader, err := c.snapshotOf.snapshots.Open(c.snapshot)
	if err != nil {
		stop()
		return nil, nil, err
	}
	if !c.runs[0].rooted { // the damage may have hidden a format entry
		data.Base.Format = c.snapshot.Base.Format
	}
	data.Snapshot, data.SnapshotAt = reader, c.snapshot.Base.ID
	return data, func() { stop(); _ = reader.Close() }, nil // it was only read
}

// errWalkEnded ends a walk of a log early.
var errWalkEnded = errors.New("node: the walk has ended")

// records yields the records of the runs. Each is valid until the next.
func (c *choice) records(ctx context.Context) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		next, wanted := c.runs[0].base.ID.Index+1, true
		for i, r := range c.runs {
			end := r.last.ID.Index
			if i+1 < len(c.runs) {
				end = min(end, c.runs[i+1].base.ID.Index)
			}
			if next > end {
				continue
			}
			_, _, err := r.replica.log.Walk(func(rec ledger.Record) error {
				if rec.ID.Index == next {
					next, wanted = next+1, yield(rec.Raw, nil)
				}
				if !wanted || next > end {
					return errWalkEnded
				}
				return ctx.Err()
			})
			if wanted && next <= end {
				gone := fmt.Errorf("entry %d can no longer be read from %s", next, r.replica.survivor.dir)
				yield(nil, cmp.Or(err, gone))
			}
			if !wanted || next <= end {
				return
			}
		}
	}
}

// pulledChunks is a statemachine.ChunkSource over an iterator.
type pulledChunks func() ([]byte, error, bool)

// Next returns the next chunk, or io.EOF.
func (next pulledChunks) Next() ([]byte, error) {
	chunk, err, ok := next()
	if !ok {
		return nil, io.EOF
	}
	return chunk, err
}
