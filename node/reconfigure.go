package node

import "fmt"

// SetRetention changes when this replica takes snapshots and how much of its log it keeps. It uses
// KeepBytes, KeepFor, TrimHours, TrimAnyHourFrom, TrimAnyAgeFrom, ImageEveryBytes and
// ImageEveryEntries of opts, and ignores the other fields. Zero values mean the defaults. If
// KeepFor was 0 before, the age of the existing entries is counted from this call. Which entries
// are trimmed depends on the leader's settings, so call SetRetention on every replica.
//
// SetRetention does not block, and changes nothing if the values are invalid.
func (g *Group) SetRetention(opts GroupOptions) error {
	g = g.current()
	r := g.r
	next := r.opts
	next.KeepBytes, next.KeepFor, next.defaultKeepBytes = opts.KeepBytes, opts.KeepFor, false
	next.TrimHours, next.TrimAnyHourFrom, next.TrimAnyAgeFrom =
		opts.TrimHours, opts.TrimAnyHourFrom, opts.TrimAnyAgeFrom
	next.ImageEveryBytes, next.ImageEveryEntries = opts.ImageEveryBytes, opts.ImageEveryEntries
	next.defaultImageEveryBytes = false
	if err := next.Validate(); err != nil {
		return err
	}
	next.setDefaults()
	r.liveOpts.Store(&next)
	r.runOnOwner(func(d *driver) {
		// The owner keeps its own pointer, so that no decision mixes old and new values.
		live := r.liveOpts.Load()
		d.retention.opts, d.retention.ages.opts = live, live
		if !r.failed() {
			d.retention.apply()
		}
	})
	r.node.applier.work.add(r) // A snapshot may be due now.
	return nil
}

// SetRates changes Options.ImageBytesPerSecond and Options.ScrubBytesPerSecond. The new rates also
// apply to snapshot transfers and scrubbing passes that are under way. A value of 0 selects the
// default. SetRates does not block, and changes nothing if a value is invalid.
func (n *Node) SetRates(snapshotBytesPerSecond, scrubBytesPerSecond int64) error {
	opts := Options{ImageBytesPerSecond: snapshotBytesPerSecond, ScrubBytesPerSecond: scrubBytesPerSecond}
	opts.setDefaults()
	if opts.ImageBytesPerSecond < minSnapshotRate {
		return fmt.Errorf("node: the snapshot rate is %d, expected at least %d",
			snapshotBytesPerSecond, minSnapshotRate)
	}
	n.snapshots.runOnLoop(func() { n.snapshots.offers.SetRate(uint64(opts.ImageBytesPerSecond)) })
	n.scrubber.setRate(opts.ScrubBytesPerSecond)
	n.scrubber.loop.notify()
	return nil
}

// minSnapshotRate is the lowest Options.ImageBytesPerSecond.
const minSnapshotRate = 1 << 16
