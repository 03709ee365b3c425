package ledger

import (
	"fmt"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// The headroom is 1/headroomShare of the disk, and at most maxHeadroom bytes.
const (
	headroomShare = 8
	maxHeadroom   = 64 << 20
)

// headroom is the free disk space that a log leaves for the work of freeing more.
type headroom struct {
	kept atomic.Bool
	// usable is how much of it ReservedRoom offers. It is 0 unless the log has reached the headroom.
	usable atomic.Uint64
}

// KeepHeadroom makes the ledger report a [Ledger.Shortage] before the disk is completely full: when less
// than an eighth of it, or 64 MiB if that is less, is free. Entries that were already accepted are
// still written. [Ledger.ReservedRoom] offers half of this headroom, and the rest remains for other
// files, such as the snapshot that allows a trim. KeepHeadroom is safe for concurrent use.
func (l *Ledger) KeepHeadroom() { l.headroom.kept.Store(true) }

// checkHeadroom returns a *noSpaceError if the log has reached the headroom. A disk that can't be
// measured has none. REQUIRES: the space's lock.
func (l *Ledger) checkHeadroom() error {
	if !l.headroom.kept.Load() {
		return nil
	}
	free, total, err := l.opts.FS.Space(l.names.dir)
	size := min(total/headroomShare, maxHeadroom)
	if err != nil || free >= size {
		l.headroom.usable.Store(0)
		return nil
	}
	l.headroom.usable.Store(free - min(free, size/2))
	return &noSpaceError{Need: size, Room: free,
		Err: fmt.Errorf("%w: the last %d bytes are kept for freeing space", fs.ErrNoSpace, size)}
}
