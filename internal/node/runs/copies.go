package runs

import (
	"errors"
	"fmt"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
)

// runsCopies stores the runs file. A save overwrites a file in place, so a power failure could damage it. There are
// therefore two copies, and each has everything that was announced. Open, provisioner, Close.
type runsCopies struct {
	opts    *Options
	writers [len(runsNames)]fs.Rewriter
	// generation is the highest one that either copy may have.
	generation uint64
	// intact is set if the last save succeeded, so that either copy can stand in for the other.
	intact bool
}

// runsNames are the names of the copies. A directory of release 0.4 or earlier has only the first.
var runsNames = [...]string{datadir.RunsFile, datadir.SecondRunsFile}

// load returns the latest intact copy, or an empty file.
func (c *runsCopies) load(opts *Options) (runsFile, error) {
	c.opts = opts
	first, firstFound, err := c.read(runsNames[0])
	if err != nil {
		return runsFile{}, err
	}
	second, _, err := c.read(runsNames[1])
	if err != nil {
		return runsFile{}, err
	}
	c.generation = max(first.generation, second.generation)
	switch {
	case !firstFound:
		return runsFile{}, nil // A recovery or an operator has removed it, to discard the marks.
	case first.generation == 0 && len(first.own) > 0:
		return first, nil // An older release has run since the second copy was written.
	case second.generation > first.generation:
		return second, nil // The first is damaged, or is from release 0.5, which writes the copies in turn.
	}
	return first, nil
}

// read returns the content of a copy, which is empty if the copy is missing or damaged. A read error may be
// temporary, so it must not have that effect.
func (c *runsCopies) read(name string) (f runsFile, found bool, err error) {
	name = path.Join(c.opts.Dir, name)
	raw, err := fs.ReadFile(c.opts.FS, name)
	if errors.Is(err, fs.ErrNotExist) {
		return f, false, nil
	}
	if err != nil {
		return f, false, fmt.Errorf("node: reading %s: %w; if the error persists, remove the file", name, err)
	}
	f, err = decodeRunsFile(raw)
	if err != nil {
		c.opts.Logger.Warn("the runs file is damaged and will be replaced; "+
			"the node may have to ask all voters for their state", "path", name, "err", err)
	}
	return f, true, nil
}

// nextGeneration returns the generation for the next save.
func (c *runsCopies) nextGeneration() uint64 {
	c.generation++
	return c.generation
}

// save durably writes both copies, one after the other. Neither may be skipped: if the other is damaged later, a copy
// that lacks an announced mark would be taken for a rollback of the directory.
func (c *runsCopies) save(raw []byte) error {
	// The marks of departed peers stay, as those may return with an older directory. With them a save changes several
	// sectors, for which a Rewriter creates a new file. That is needless if the other copy makes up for a torn write.
	mayTear := c.intact
	c.intact = false
	for i, name := range runsNames {
		if mayTear && c.overwrite(name, raw) {
			continue
		}
		if err := c.writers[i].Write(c.opts.FS, c.opts.Dir, path.Join(c.opts.Dir, name), raw); err != nil {
			// This copy may be damaged, so the other must not be overwritten. A new Rewriter begins with a rename.
			clear(c.writers[:])
			return err
		}
	}
	c.intact = true
	return nil
}

// overwrite durably replaces a copy of the same size in place, and reports whether it has. It is not atomic.
func (c *runsCopies) overwrite(name string, raw []byte) bool {
	f, err := c.opts.FS.Open(path.Join(c.opts.Dir, name))
	if err != nil {
		return false
	}
	defer f.Close()
	if size, err := f.Size(); err != nil || size != int64(len(raw)) {
		return false
	}
	if _, err := f.WriteAt(raw, 0); err != nil || f.Datasync() != nil {
		clear(c.writers[:]) // The disk may not hold what a read returns, so only a new file will do.
		return false
	}
	return true
}
