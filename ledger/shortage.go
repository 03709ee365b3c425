package ledger

import (
	"cmp"
	"errors"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// shortage records why the log temporarily refuses data. It holds the errors of the last attempts
// to preallocate, to write and to flush, or nil for an attempt that succeeded. Failed writes and
// flushes are retried, so the shortage ends with the first success. The syncer and the provisioner
// store the errors, and the owner reads them.
type shortage struct {
	space, write, flush atomic.Pointer[noSpaceError]
}

// current returns one of the errors, or nil if there is no shortage.
func (s *shortage) current() *noSpaceError {
	return cmp.Or(s.write.Load(), s.flush.Load(), s.space.Load())
}

// Shortage returns an ErrNoSpace while the ledger cannot preallocate space or write, for example
// because the disk is full or file descriptors are exhausted. During a shortage, [Ledger.Room]
// reports how many more bytes of data entries the ledger accepts. If there is no shortage, Shortage
// returns nil. It is safe for concurrent use.
func (l *Ledger) Shortage() error {
	if e := l.shortage.current(); e != nil {
		return e
	}
	return nil
}

// noteShortage records whether an attempt failed for lack of a resource. It logs when the ledger
// starts refusing data, and when it accepts data again.
func (l *Ledger) noteShortage(of *atomic.Pointer[noSpaceError], err error) {
	if err == nil && of.Load() == nil {
		return
	}
	var noSpace *noSpaceError
	errors.As(err, &noSpace)
	before := l.shortage.current()
	of.Store(noSpace)
	switch after := l.shortage.current(); {
	case before == nil && after != nil:
		l.opts.Logger.Warn("data is refused until the shortage ends",
			"group_id", uint64(l.opts.Identity.Group), "cause", fs.Shortage(after), "err", after.Err)
	case before != nil && after == nil:
		l.opts.Logger.Info("data is accepted again", "group_id", uint64(l.opts.Identity.Group))
	}
}
