package node

import (
	"errors"
	"fmt"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
)

// runsCopies stores the runs file. A save overwrites a file in place, so a power failure could damage it. Two files
// therefore take turns, and the other one still has everything that was announced. Open, provisioner, Close.
type runsCopies struct {
	opts    *Options
	writers [len(runsNames)]fs.Rewriter
	// saves counts the successful saves of this process.
	saves uint64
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
		return second, nil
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

// save durably writes the older copy. The first save of a process may hit the newer one, which is safe because a
// Rewriter begins with a rename. After an error the same copy is written again, as it may be damaged.
func (c *runsCopies) save(raw []byte) error {
	i := c.saves % 2
	err := c.writers[i].Write(c.opts.FS, c.opts.Dir, path.Join(c.opts.Dir, runsNames[i]), raw)
	if err == nil {
		c.saves++
	}
	return err
}

// firstIsBehind reports whether the last save has written the second copy.
func (c *runsCopies) firstIsBehind() bool { return c.saves > 0 && c.saves%2 == 0 }
