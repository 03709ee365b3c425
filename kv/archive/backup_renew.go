package archive

import (
	"context"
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

// addRenewed lets a chain that was copied outside the run catch up with a group's last one, and appends it.
func (r *run) addRenewed(ctx context.Context, g *groupHistory, state GroupState) error {
	c := r.copied.chain.clone() // The run may be repeated.
	if err := r.extendChain(ctx, c, state); err != nil {
		return err
	}
	g.continueWith(c)
	return nil
}

// continueWith appends a chain that overlaps the last one.
func (g *groupHistory) continueWith(c *chain) {
	if g.Kind == Log { // at earlier times, it may have had more entries
		c.Checkpoints[0].From = max(c.Checkpoints[0].From, last(g.Chains).End.Time)
	}
	g.Chains = append(g.Chains, c)
}
