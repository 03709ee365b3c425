package config

import (
	"time"
)

// SnapshotsEarly reports whether the settings leave it to the node when to take snapshots. A raised KeepBytes asks for
// a past that can be replayed, which needs an old snapshot.
func (o *GroupOptions) SnapshotsEarly() bool {
	return o.DefaultSnapshotEveryBytes && o.DefaultKeepSnapshots && o.KeepBytes <= defaultKeptLog
}

// TrimsEarly reports whether the settings leave it to the node how much of a store's log to keep.
func (o *GroupOptions) TrimsEarly() bool {
	return o.DefaultKeepBytes && o.DefaultKeepSnapshots && o.KeepFor == 0
}

// WatchesDisk reports whether retention depends on how full the disk is.
func (o *GroupOptions) WatchesDisk() bool { return o.TrimAnyHourFrom > 0 || o.TrimAnyAgeFrom > 0 }

// TrimsAt reports whether a time of day, in nanoseconds since the Unix epoch, is in TrimHours.
func (o *GroupOptions) TrimsAt(wall int64) bool {
	return o.TrimHours == [24]bool{} || o.TrimHours[time.Unix(0, wall).Hour()]
}

// ExpiresExactly reports whether a log's entries go one by one when they are older than KeepFor. A quiet log may never
// fill a segment. KeepBytes and TrimHours are rules for disk space, so with them only whole segments go.
func (o *GroupOptions) ExpiresExactly() bool {
	return o.KeepFor > 0 && o.KeepBytes == 0 && o.TrimHours == [24]bool{}
}
