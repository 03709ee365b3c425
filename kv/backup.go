package kv

import (
	"cmp"
	"context"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/backup"
)

// ErrNotEmpty means that Restore found keys in the store, and RestoreOptions.Overwrite is not set.
var ErrNotEmpty = backup.ErrNotEmpty

// Backup writes all keys and values at one revision to w, without blocking writers. The format is
// that of "ledgerkv backup". Restore and "ledgerkv restore" read it, and detect truncation. After
// an error, w holds an incomplete backup.
//
// The backup does not include streams: neither their messages nor their retention. If the store has
// any, Backup and Restore log a warning, unless the store was created by Attach and so has no logger.
//
// The backup includes users, roles, quotas and the hashes of tokens. It does not include leases, or
// record which keys had one. Backup fails with ErrCompacted if it takes longer than the store keeps
// its history (Options.KeepHistory, HistoryBytes).
func (s *Store) Backup(ctx context.Context, w io.Writer) error {
	state, err := s.Access(ctx)
	if err != nil {
		return err
	}
	list, err := s.Streams(ctx, StreamListOptions{Limit: 1})
	if err != nil {
		return err
	}
	extras := backup.Extras{Access: state, StreamsOmitted: len(list.Streams) > 0}
	if _, err = backup.Write(ctx, s, Linearizable, extras, w); err == nil && extras.StreamsOmitted {
		s.warn("the store has streams, which the backup does not include")
	}
	return err
}

// warn logs a warning, if the store has a logger.
func (s *Store) warn(message string) {
	if s.host != nil {
		s.host.log.Warn(message)
	}
}

// RestoreOptions are the settings of Restore.
type RestoreOptions struct {
	// Overwrite allows a store that is not empty. Keys in the backup are overwritten, and others
	// are kept. Use it to repeat a failed restore.
	Overwrite bool
	// KeysOnly skips the backup's users, roles, tokens and quotas. By default they are added to the
	// store's, and Restore fails if one differs from an existing one, unless Overwrite is set.
	KeysOnly bool
	// Name identifies the backup in errors, for example by its file name. Default "the backup".
	Name string
}

// Restore loads a backup from Backup or "ledgerkv backup" into a store. It returns ErrNotEmpty if
// the store has keys. Restored keys get new revisions and no leases, so delete any that were meant
// to expire, such as locks.
//
// Restore reads r twice, and writes nothing unless the whole backup is valid. If r is not seekable,
// it is buffered in a temporary file. The keys are written in many transactions, so an error can
// leave some of them restored. Other errors are those of Txn.
func Restore(ctx context.Context, store *Store, r io.Reader, opts RestoreOptions) error {
	settings := backup.Options{Name: cmp.Or(opts.Name, "the backup"), Overwrite: opts.Overwrite}
	if !opts.KeysOnly {
		settings.Access = store
	}
	done, err := backup.Restore(ctx, store, r, settings)
	if err == nil && done.StreamsOmitted {
		store.warn("the original store had streams, which the backup does not include")
	}
	return err
}
