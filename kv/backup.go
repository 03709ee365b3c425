package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// ErrNotEmpty means that Restore found keys in the store, and RestoreOptions.Overwrite is not set.
var ErrNotEmpty = backup.ErrNotEmpty

// Backup writes all keys and values to w, as of a single revision. It fails if the store has streams, which
// the format can't hold. Use an archive then: set [Options.Archive], or call [Host.Backup].
//
// Backup does not block writes to the store. The backup has the same format as the output of
// "ledgerkv backup". The backup contains a checksum, which Restore and "ledgerkv restore" verify.
// After an error, w holds an incomplete backup.
//
// The backup also includes users, roles, quotas, the hashes of authentication tokens, and the
// leases that the keys are attached to.
//
// Automatic compaction waits for a backup, within the limits in docs/reference/limits.md. Beyond those, or after
// [Store.Compact], Backup can fail with ErrCompacted.
func (s *Store) Backup(ctx context.Context, w io.Writer) error {
	err := s.writeBackup(ctx, w, false)
	if errors.Is(err, backup.ErrStreams) {
		return fmt.Errorf("%w (in Go: Host.Backup, or Store.BackupKeys)", err)
	}
	return err
}

// BackupKeys is like [Store.Backup], but leaves out the store's streams and their jobs, as
// "ledgerkv backup --keys-only" does. If there are any, it logs a warning, and so does a later Restore.
func (s *Store) BackupKeys(ctx context.Context, w io.Writer) error {
	return s.writeBackup(ctx, w, true)
}

func (s *Store) writeBackup(ctx context.Context, w io.Writer, keysOnly bool) error {
	state, err := s.Access(ctx)
	if err != nil {
		return err
	}
	streams := false
	extras := backup.Extras{Access: state, KeysOnly: keysOnly}
	extras.HasStreams = func(ctx context.Context, _ Revision) (bool, error) {
		list, err := s.Streams(ctx, StreamListOptions{Limit: 1})
		streams = len(list.Streams) > 0
		return streams, err
	}
	extras.Leases = func(ctx context.Context, _ Revision) ([]LeaseStatus, bool, error) {
		all, err := kvmachine.CurrentLeases(ctx, s.replica) // This replica is at least as new as the keys.
		return all, true, err
	}
	if _, err = backup.Write(ctx, s, Linearizable, extras, w); err == nil && streams {
		s.warn("the store has streams, which the backup does not include")
	}
	return err
}

// warn logs a warning. A store from Attach has no logger of its own, and uses the default one.
func (s *Store) warn(message string) {
	if s.recorder == nil {
		slog.Warn(message)
		return
	}
	s.recorder.log.Warn(message)
}

// RestoreOptions are the settings of Restore.
type RestoreOptions struct {
	// Overwrite allows restoring into a store that is not empty. Keys that the backup contains are
	// overwritten, and the store's other keys are kept. Use Overwrite to repeat a failed restore.
	Overwrite bool
	// KeysOnly skips the backup's users, roles, tokens and quotas. By default they are added to the
	// store. If the store already has one of these records with different settings, Restore fails
	// unless Overwrite is set.
	KeysOnly bool
	// Name identifies the backup in errors, for example by its file name. Default "the backup".
	Name string
	// SkipChecksum accepts a backup that does not match its checksum, such as one that was edited.
	SkipChecksum bool
	// MinRevision makes Restore raise the store's revision to at least this value, or fail. Set it if
	// the clock is behind the backup's revision.
	MinRevision Revision
	// AllowLowerRevision makes Restore log a warning, instead of failing, if revisions and fencing
	// tokens could go back. Restart all clients that remember one.
	AllowLowerRevision bool
}

// Restore loads a backup from [Store.Backup] or "ledgerkv backup" into a store. It fails with
// [ErrNotEmpty] if the store has keys, unless opts.Overwrite is set.
//
// Before it writes keys, Restore calls [Store.RaiseRevision], which discards the store's history
// and ends running watches with ErrCompacted. If the system clock is correct, the restored keys get
// higher revisions than any key had in the store that was backed up. RaiseRevision can be refused
// if a member is unreachable or runs a release that is too old. Restore then fails, unless the store
// has already reached the backup's revision. It also fails if the clock is behind that revision.
//
// Restore skips RaiseRevision if all of these conditions hold:
//
//   - r contains the output of "ledgerkv range -o json".
//   - The store has already reached the revision of that output.
//   - opts.Overwrite is set, and opts.MinRevision is not.
//
// Leases are restored with their IDs, TTLs and owners. Each TTL counts from the end of the restore. A
// session whose lease was missing or empty can't write any more, so no write is applied twice. If the
// backup has no leases, or the store can't support them, keys are restored without leases, and those
// of locks and elections are omitted.
//
// A row of a table (package kv/table) keeps the migrations that it had had, and gets the others when it is read. An
// export that has rows of a table with migrations is refused unless it has the table's catalog.
//
// A backup has no streams, so Restore does not change the store's consumers (package kv/stream). It
// restores only those that are missing although the store still has their streams.
//
// A backup with users is refused if the host takes its users from another store, and that has none.
//
// Restore validates the whole backup before it writes anything. If r is not seekable, it is
// buffered in a temporary file. The keys are written in many transactions, so an error can leave
// some of them restored.
func Restore(ctx context.Context, store *Store, r io.Reader, opts RestoreOptions) error {
	settings := backup.Options{
		Name: cmp.Or(opts.Name, "the backup"), Overwrite: opts.Overwrite, SkipChecksum: opts.SkipChecksum,
		MinRevision: opts.MinRevision, AllowLowerRevision: opts.AllowLowerRevision,
		Refused: func(err error) bool { return errors.Is(err, ErrUnsupported) },
	}
	if !opts.KeysOnly {
		settings.Access = store
		settings.Unprotected = store.checkProtectable()
	}
	done, err := backup.Restore(ctx, store, r, settings)
	if errors.Is(err, backup.ErrLowerRevision) {
		return fmt.Errorf("%w; AllowLowerRevision restores anyway", err)
	}
	if err != nil {
		return err
	}
	if done.StreamsOmitted {
		store.warn("the original store had streams, which the backup does not include")
	}
	for _, warning := range done.Warnings() {
		store.warn(warning)
	}
	return nil
}

// checkProtectable fails if the client port would serve the store to anyone, even if the store had users.
func (s *Store) checkProtectable() error {
	if s.host == nil {
		return nil
	}
	return s.host.checkProtectable(s.group.Name())
}
