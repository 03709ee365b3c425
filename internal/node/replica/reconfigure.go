package replica

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

// SetRetention changes when this replica takes snapshots and how much of its log it keeps. It does not block, and
// changes nothing if the values are invalid.
func (g *Group) SetRetention(opts config.GroupOptions) error {
	g = g.current()
	r := g.r
	next := r.opts
	next.KeepBytes, next.KeepFor, next.DefaultKeepBytes = opts.KeepBytes, opts.KeepFor, false
	next.TrimHours, next.TrimAnyHourFrom, next.TrimAnyAgeFrom =
		opts.TrimHours, opts.TrimAnyHourFrom, opts.TrimAnyAgeFrom
	next.ImageEveryBytes, next.ImageEveryEntries = opts.ImageEveryBytes, opts.ImageEveryEntries
	next.DefaultSnapshotEveryBytes = false
	if err := next.Validate(); err != nil {
		return err
	}
	next.SetDefaults()
	r.liveOpts.Store(&next)
	r.tell(retentionChanged{})
	r.Node.applier.work.add(r) // A snapshot may be due now.
	return nil
}

// SetRates changes Options.ImageBytesPerSecond and Options.ScrubBytesPerSecond. The new rates also
// apply to snapshot transfers and scrubbing passes that are under way. A value of 0 selects the
// default. SetRates does not block, and changes nothing if a value is invalid.
func (n *Runtime) SetRates(snapshotBytesPerSecond, scrubBytesPerSecond int64) error {
	opts := config.Options{ImageBytesPerSecond: snapshotBytesPerSecond, ScrubBytesPerSecond: scrubBytesPerSecond}
	opts.SetDefaults()
	if opts.ImageBytesPerSecond < config.MinSnapshotRate {
		return fmt.Errorf("node: the snapshot rate is %d, expected at least %d",
			snapshotBytesPerSecond, config.MinSnapshotRate)
	}
	n.snapshots.tell(setSendRate{uint64(opts.ImageBytesPerSecond)})
	n.scrubber.SetRate(opts.ScrubBytesPerSecond)
	n.scrubber.Loop.Notify()
	return nil
}
