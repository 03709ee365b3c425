package node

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
}

// runsNames are the names of the copies. Older releases know only the first.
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

// save durably writes both copies, one after the other. Neither may be skipped: an older release can follow a crash
// at any time, and takes a first copy that lacks an announced mark for a rollback of the directory.
func (c *runsCopies) save(raw []byte) error {
	for i, name := range runsNames {
		if err := c.writers[i].Write(c.opts.FS, c.opts.Dir, path.Join(c.opts.Dir, name), raw); err != nil {
			// This copy may be damaged, so the other must not be overwritten. A new Rewriter begins with a rename.
			clear(c.writers[:])
			return err
		}
	}
	return nil
}
