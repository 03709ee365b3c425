package standby

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"sync"

	"github.com/ledgerkv/ledgerkv/kv"
)

// maxOffsets bounds the offsets of a slave.
const maxOffsets = 1 << 16

// ErrFull is returned by Set.
var ErrFull = fmt.Errorf("a slave keeps at most %d consumer offsets for its master; start the master, "+
	"or promote the slave", maxOffsets)

// Commit is an offset that the store does not have.
type Commit struct {
	Offset int64 `json:"offset"`
	// Base is the revision at which the store's key had last changed, or 0 if it did not exist. The commit is void
	// once that changes, because the master's offset may then be newer.
	Base kv.Revision `json:"base"`
}

// Offsets holds commits by their keys in the store. It is safe for concurrent use, except that only one goroutine may
// call Save.
type Offsets struct {
	path string

	mu      sync.Mutex
	commits map[string]Commit
	changed bool
}

// Load reads a file, which may be missing. After an error, it returns an empty table for that file too.
func Load(path string) (*Offsets, error) {
	o := &Offsets{path: path, commits: map[string]Commit{}}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return o, nil
	}
	var saved map[string]Commit
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil {
		o.changed = true
		return o, fmt.Errorf("reading %s: %w", path, err)
	}
	maps.Copy(o.commits, saved)
	return o, nil
}

// Get returns the offset of a key, if it was committed on top of the given revision.
func (o *Offsets) Get(key string, base kv.Revision) (offset int64, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	c, ok := o.commits[key]
	return c.Offset, ok && c.Base == base
}

// Set records a commit.
func (o *Offsets) Set(key string, c Commit) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	before, ok := o.commits[key]
	if !ok && len(o.commits) >= maxOffsets {
		return ErrFull
	}
	if !ok || before != c {
		o.commits[key] = c
		o.changed = true
	}
	return nil
}

// All returns a copy of the commits.
func (o *Offsets) All() map[string]Commit {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.commits)
}

// Forget removes a commit, unless another has replaced it.
func (o *Offsets) Forget(key string, c Commit) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.commits[key] == c {
		delete(o.commits, key)
		o.changed = true
	}
}

// Save replaces the file if the commits have changed, or removes it if there are none.
func (o *Offsets) Save() error {
	o.mu.Lock()
	changed := o.changed
	o.changed = false
	o.mu.Unlock()
	if !changed {
		return nil
	}
	err := o.write(o.All())
	if err != nil {
		o.mu.Lock()
		o.changed = true
		o.mu.Unlock()
	}
	return err
}

func (o *Offsets) write(commits map[string]Commit) error {
	if len(commits) == 0 {
		return os.RemoveAll(o.path)
	}
	f, err := os.OpenFile(o.path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(f).Encode(commits), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), o.path)
}
