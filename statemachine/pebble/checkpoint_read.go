package pebble

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A checkpoint is read once, in order, so it needs little cache and few open files.
const (
	checkpointCacheBytes = 4 << 20
	checkpointOpenFiles  = 64
)

// OpenCheckpoint returns the snapshot of the state that [Engine.Checkpoint] has stored in dir. It
// changes nothing, and uses only opts.FS. Any error but ErrNoSpace means that the checkpoint is damaged.
func OpenCheckpoint(dir string, opts Options) (statemachine.Image, error) {
	e, err := openCheckpoint(opts.resolve(dir), opts)
	if err != nil {
		return nil, err
	}
	image, err := e.Image()
	if err != nil {
		return nil, errors.Join(err, e.store.db.Close())
	}
	return &checkpointImage{Image: image, db: e.store.db}, nil
}

// checkpointImage is a snapshot that owns its database, which is nil once it is closed.
type checkpointImage struct {
	statemachine.Image
	db *pebble.DB
}

func (c *checkpointImage) Close() error {
	if c.db == nil {
		return nil
	}
	err := errors.Join(c.Image.Close(), c.db.Close())
	c.db = nil
	return err
}

// ScrubCheckpoint is like [Store.Scrub], for the checkpoint in dir. Damage ends the pass.
func ScrubCheckpoint(dir string, opts Options) (next func() (n int, err error)) {
	dir = opts.resolve(dir)
	var p scrub
	return func() (int, error) {
		if !p.begun {
			e, err := openCheckpoint(dir, opts)
			if err != nil {
				p.begun = !errors.Is(err, ErrNoSpace)
				return 0, err
			}
			p = scrub{store: e.store, begun: true, tables: e.store.tables()}
			return 1, e.store.db.Close()
		}
		if len(p.tables) == 0 {
			return 0, nil
		}
		path := p.store.files.disk.PathJoin(p.store.files.dir, p.tables[0].name)
		n, err := p.checkBlocks(path, p.tables[0].size)
		if err != nil {
			if !isTemporary(err) {
				p.tables = nil
			}
			return 0, checkpointError(path, err)
		}
		if len(p.blocks) == 0 {
			p.tables = p.tables[1:]
			p.blocks = nil
		}
		return max(n, 1), nil
	}
}

// openCheckpoint opens a checkpoint's engine for reading. The caller must close its store's db.
func openCheckpoint(dir string, opts Options) (*Engine, error) {
	opts = Options{FS: unlocked{opts.withDefaults().FS}}.withDefaults()
	names, err := opts.FS.List(dir)
	if err != nil {
		return nil, checkpointError(dir, err)
	}
	for _, name := range names {
		var at place
		if _, err := fmt.Sscanf(name, checkpointName, &at.group, &at.epoch); err == nil {
			return openLinked(opts.FS.PathJoin(dir, name), at, opts)
		}
	}
	return nil, checkpointError(dir, errors.New("its database is missing"))
}

func openLinked(dir string, at place, opts Options) (*Engine, error) {
	s := &Store{health: newHealth(dir, opts)}
	options := pebbleOptions(opts, opts.FS, s.health, s.health.listener(func() {}))
	options.ReadOnly = true
	options.CacheSize = checkpointCacheBytes
	options.MaxOpenFiles = checkpointOpenFiles
	s.compactions.install(&options.Experimental.CompactionScheduler)
	db, err := pebble.Open(dir, options)
	if err != nil {
		return nil, checkpointError(dir, err)
	}
	s.db = db
	s.files = newStoreFiles(dir, &disk{FS: opts.FS}, options)
	e := newEngine(s, at)
	if err := e.load(); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return e, nil
}

func checkpointError(path string, err error) error {
	if isTemporary(err) {
		return &shortageError{path, err}
	}
	return fmt.Errorf("statemachine/pebble: %s: %w", path, err)
}
