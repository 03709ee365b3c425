package pebble

import (
	"context"
	"errors"
	"io"
	iofs "io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Verify checks the files of the Pebble database in dir for damage, as [Store.Scrub] does. It
// changes nothing. The database should not be open, because a file that is being written may look
// damaged. If the directory holds no database, Verify reports no faults.
//
// Each element of faults reports damage (a *CorruptionError) or a failed read. The result err is
// non-nil only if ctx is canceled or expires. If faults and err are nil, applied[i] is the index of
// the last log entry applied to the engine at places[i]. That index is 0 if the engine is empty or
// was only partly restored. Verify blocks on disk I/O.
func Verify(
	ctx context.Context, dir string, places []statemachine.Place,
) (applied []statemachine.Index, faults []error, err error) {
	s, err := openReadOnly(Options{}.resolve(dir))
	switch {
	case isTemporary(err):
		return nil, []error{&shortageError{dir, err}}, nil
	case err != nil:
		return nil, []error{&CorruptionError{Path: dir, Err: err}}, nil
	case s == nil:
		return make([]statemachine.Index, len(places)), nil, nil
	}
	defer s.db.Close() // nothing was written
	for next := s.Scrub(); ctx.Err() == nil; {
		n, err := next()
		if err != nil {
			faults = append(faults, err)
		}
		if n == 0 {
			break
		}
	}
	if len(faults) > 0 || ctx.Err() != nil {
		return nil, faults, ctx.Err()
	}
	for _, p := range places {
		e := newEngine(s, place{p.Group, p.Epoch})
		if err := e.load(); err != nil && !errors.Is(err, statemachine.ErrIncomplete) {
			return nil, []error{err}, nil
		}
		applied = append(applied, e.state.applied)
	}
	return applied, nil, nil
}

// openReadOnly opens a store without its goroutines. It returns nil if Open would create a new
// store without losing any data.
func openReadOnly(dir string) (*Store, error) {
	opts := Options{FS: unlocked{vfs.Default}}.withDefaults()
	names, err := opts.FS.List(dir)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s := &Store{health: newHealth(dir, opts)}
	options := pebbleOptions(opts, opts.FS, s.health, s.health.listener(func() {}))
	options.ReadOnly = true
	s.compactions.install(&options.Experimental.CompactionScheduler)
	if s.db, err = pebble.Open(dir, options); errors.Is(err, pebble.ErrDBDoesNotExist) {
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".sst") }) {
			return nil, errors.New("there are tables, and the marker that names the manifest is missing")
		}
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s.files = newStoreFiles(dir, &disk{FS: opts.FS}, options)
	s.files.expectClosed()
	return s, nil
}

// unlocked is a file system that takes no lock, as that would write the lock file.
type unlocked struct{ vfs.FS }

func (unlocked) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }
