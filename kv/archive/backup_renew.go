package archive

import (
	"context"
	"slices"
	"time"
)

// An idle group, a log and a store with retained streams would need their first files forever. So such a group
// is copied into a new chain from time to time, and Prune removes the old one; see BackupOptions.RenewAfter.

// oldest returns about when the oldest file that a restore of the chain's end needs was written.
func (c *chain) oldest() int64 {
	if oldest := last(c.Checkpoints).Oldest; oldest != 0 {
		return oldest
	}
	oldest, _ := runStart(c.Checkpoints[0].File.Name)
	if len(c.Log) > 0 {
		started, _ := runStart(c.Log[0].File.Name)
		oldest = min(oldest, started)
	}
	return oldest
}

func (r *run) renewalDue(c *chain) bool {
	return r.RenewAfter > 0 && r.writer.started.Sub(time.Unix(0, c.oldest())) >= r.RenewAfter
}

// copiedChain brings the chain that was copied for a group up to date. It returns nil if there is none.
func (r *run) copiedChain(ctx context.Context, state GroupState) (*chain, error) {
	copied := r.copies[state.Group]
	if copied == nil || copied.chain == nil {
		return nil, nil
	}
	c := copied.chain.clone()
	if err := r.copyLog(ctx, c, state, state.Commit, state.Revision); err != nil {
		return nil, err
	}
	r.extended[state.Group] = c.clone() // The copy may outlast the run, so it gets the files only once they are stored.
	c.Until = max(c.Until, r.until().UnixNano())
	return c, nil
}

// continueWith appends a chain, which overlaps the last one unless there is a gap.
func (g *groupHistory) continueWith(c *chain, gap bool) {
	if slices.ContainsFunc(g.Chains, func(x *chain) bool { return x.Checkpoints[0].File == c.Checkpoints[0].File }) {
		return // Another writer has built on an earlier attempt.
	}
	if g.Kind == Log && !gap { // at earlier times, it may have had more entries
		c.Checkpoints[0].From = max(c.Checkpoints[0].From, last(g.Chains).End.Time)
	}
	g.Chains = append(g.Chains, c)
}
