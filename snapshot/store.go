package snapshot

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

const (
	imageSuffix = ".img"
	partSuffix  = ".part"
	tmpSuffix   = ".tmp"
)

// Store is a snapshot store: a directory with the snapshots of one group. It is safe for concurrent
// use.
type Store struct {
	fsys     fs.FS
	dir      string
	identity Identity
	// checkpointer may be nil.
	checkpointer statemachine.Checkpointer

	// names serialises changes of the directory. It is taken before mu and held over disk operations.
	names sync.Mutex

	mu sync.Mutex
	// images holds the snapshots, sorted by index. At one index, checkpoints come first, and then the
	// name decides.
	images    []*image
	receiving map[string]bool
	problems  []error
	asides    uint64
	// received and expected are what Receiving returns.
	received, expected uint64
}

// image is a file that has a snapshot's name. It is guarded by Store.mu.
type image struct {
	name  string
	index raft.Index
	meta  Meta
	// bad is why the snapshot can't be used; nil for a good one.
	bad error
	// pins counts the open readers.
	pins int
}

// Open opens a group's snapshot directory, and creates it if necessary. It removes the snapshots
// that a [Writer] did not finish. It keeps partially received snapshots, so that their transfers
// can resume. Open checks the header and trailer of each complete snapshot. Chunks are checked when
// they are read. Snapshots that are damaged or belong to another group are left in
// place and reported by Problems. Open returns ErrNoSpace if it cannot open a snapshot for lack of
// a resource, such as file descriptors.
func Open(fsys vfs.FS, dir string, id Identity) (*Store, error) {
	dir = fs.Resolve(fsys, dir)
	s := &Store{fsys: fsys, dir: dir, identity: id, receiving: map[string]bool{}}
	names, err := fsys.List(dir)
	isNew := errors.Is(err, fs.ErrNotExist)
	if err != nil && !isNew {
		return nil, fmt.Errorf("snapshot: listing the directory %s: %w", dir, err)
	}
	if err := fsys.MkdirAll(dir); err != nil { // It also makes the name of an existing directory durable.
		return nil, fmt.Errorf("snapshot: creating the directory %s: %w", dir, err)
	}
	if isNew {
		return s, nil
	}
	for _, name := range names {
		switch {
		case strings.HasSuffix(name, tmpSuffix):
			if err := fsys.Remove(path.Join(dir, name)); err != nil {
				return nil, fmt.Errorf("snapshot: removing a leftover: %w", err)
			}
		case strings.HasSuffix(name, tmpCheckpointSuffix):
			// If it was being removed, a power failure must not bring its old name back.
			if err := errors.Join(fsys.SyncDir(dir), fsys.RemoveAll(path.Join(dir, name))); err != nil {
				return nil, fmt.Errorf("snapshot: removing a leftover: %w", err)
			}
		case isComplete(name):
			if err := s.scan(name); err != nil {
				return nil, err
			}
		}
	}
	// A process may have been killed between a rename and its sync. The files found here must be
	// durable before they are used.
	if err := fsys.SyncDir(dir); err != nil {
		return nil, fmt.Errorf("snapshot: syncing the directory %s: %w", dir, err)
	}
	return s, nil
}

// View is like [Open], but modifies nothing. The directory need not exist. On the returned Store,
// do not call methods that write or remove files. View blocks on the disk.
func View(fsys vfs.FS, dir string, id Identity) (*Store, error) {
	dir = fs.Resolve(fsys, dir)
	s := &Store{fsys: fsys, dir: dir, identity: id}
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("snapshot: listing the directory %s: %w", dir, err)
	}
	for _, name := range names {
		if isComplete(name) {
			if err := s.scan(name); err != nil {
				return nil, err
			}
		}
	}
	return s, nil
}

// isComplete reports whether a name is that of a complete snapshot.
func isComplete(name string) bool {
	return strings.HasSuffix(name, imageSuffix) || strings.HasSuffix(name, checkpointSuffix)
}

// Dir returns the snapshot directory.
func (s *Store) Dir() string { return s.dir }

// scan loads the metadata of the named snapshot file. It fails if the file temporarily can't be read.
func (s *Store) scan(name string) error {
	img := &image{name: name, index: indexInName(name)}
	l, err := s.layoutOf(name)
	switch {
	case errors.Is(err, ErrNoSpace):
		return err
	case err != nil:
		img.bad = err
		s.problems = append(s.problems, err)
	default:
		img.meta, img.index = l.meta, l.meta.Base.ID.Index
	}
	s.insert(img)
	return nil
}

func (s *Store) layoutOf(name string) (*layout, error) {
	if strings.HasSuffix(name, checkpointSuffix) {
		return s.checkpointLayout(name)
	}
	full := path.Join(s.dir, name)
	f, err := s.fsys.Open(full)
	if err != nil {
		return nil, fmt.Errorf("snapshot: opening: %w", err)
	}
	defer f.Close()
	return s.checkedLayout(f, name)
}

func (s *Store) checkedLayout(f fs.File, name string) (*layout, error) {
	full := path.Join(s.dir, name)
	l, err := readLayout(f, full)
	if err != nil {
		return nil, err
	}
	return l, s.checkName(l.meta, name)
}

// checkName checks that a snapshot belongs in this store, under the given name.
func (s *Store) checkName(m Meta, name string) error {
	full := path.Join(s.dir, name)
	if m.Identity != s.identity {
		return fmt.Errorf("%w: %s: expected group %v, found %v", errIdentity, full, s.identity, m.Identity)
	}
	if want := m.name(); name != want {
		return corrupt(full, 0, "expected the name %s for its contents", want)
	}
	return nil
}

// insert adds a snapshot, in place of one with the same name.
func (s *Store) insert(img *image) {
	at := sort.Search(len(s.images), func(i int) bool {
		if o := s.images[i]; o.index != img.index {
			return o.index > img.index
		}
		return path.Ext(s.images[i].name)+s.images[i].name >= path.Ext(img.name)+img.name
	})
	if at < len(s.images) && s.images[at].name == img.name {
		s.images[at] = img
		return
	}
	s.images = append(s.images, nil)
	copy(s.images[at+1:], s.images[at:])
	s.images[at] = img
}

// Newest returns the newest snapshot with no known damage. It does not read the disk.
func (s *Store) Newest() (Meta, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := len(s.images) - 1; i >= 0; i-- {
		if s.images[i].bad == nil {
			return s.images[i].meta.clone(), true
		}
	}
	return Meta{}, false
}

// List returns the snapshots with no known damage, oldest first. It does not read the disk.
func (s *Store) List() []Meta {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []Meta
	for _, img := range s.images {
		if img.bad == nil {
			out = append(out, img.meta.clone())
		}
	}
	return out
}

// End returns the highest log index at which any snapshot ends, including damaged snapshots. It
// returns 0 if there is no snapshot. It does not read the disk.
func (s *Store) End() raft.Index {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.images) == 0 {
		return 0
	}
	return s.images[len(s.images)-1].index
}

// Has reports whether the snapshot that m describes is in the snapshot store and has no known
// damage.
func (s *Store) Has(m Meta) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.find(m) != nil
}

// find returns the undamaged snapshot that m describes, or nil. REQUIRES: mu.
func (s *Store) find(m Meta) *image {
	for _, img := range s.images {
		if img.bad == nil && img.meta.same(m) {
			return img
		}
	}
	return nil
}

// Problems returns the damage that was found since the snapshot store was opened, in order of
// discovery. Unlike Damaged, it includes snapshots that have since been removed.
func (s *Store) Problems() []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]error(nil), s.problems...)
}

// Damaged returns an error for each damaged snapshot that is still in the snapshot store, oldest
// first. It does not read the disk.
func (s *Store) Damaged() (faults []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, img := range s.images {
		if img.bad != nil {
			faults = append(faults, img.bad)
		}
	}
	return faults
}

// markDamaged marks a snapshot as damaged, so that it is no longer used.
func (s *Store) markDamaged(img *image, why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if img.bad == nil {
		img.bad = why
		s.problems = append(s.problems, why)
	}
}

// Retain removes old snapshots. The argument count says how many intact snapshots to keep, starting
// with the newest. Snapshots that are older than the kept snapshots are removed. A count below 1 is
// treated as 1. Retain also removes partially received snapshots that are no newer than the newest
// intact one. A snapshot that is being read or received is not removed by this call.
//
// The count applies separately to two sets of snapshots: those that end at or before index upTo,
// and those that end after upTo. Set upTo to the index of the newest snapshot that the replica has
// made or installed. That snapshot is then kept even if a later snapshot has been received from a
// peer but is not installed yet. Retain blocks on the disk.
func (s *Store) Retain(count int, upTo raft.Index) error {
	s.names.Lock()
	defer s.names.Unlock()
	victims := s.dropExpired(max(count, 1), upTo)
	if newest, ok := s.Newest(); ok {
		parts, err := s.staleParts(newest.Base.ID.Index)
		if err != nil {
			return err
		}
		victims = append(victims, parts...)
	}
	return s.remove(victims)
}

// RemoveDamaged removes the damaged snapshots that end at or before log index upTo. Call it only if
// the snapshot store has an intact snapshot that ends at upTo or later. It blocks on the disk.
func (s *Store) RemoveDamaged(upTo raft.Index) error {
	s.names.Lock()
	defer s.names.Unlock()
	var victims []string
	s.mu.Lock()
	s.images = slices.DeleteFunc(s.images, func(img *image) bool {
		if img.bad == nil || img.index > upTo {
			return false
		}
		victims = append(victims, img.name)
		return true
	})
	s.mu.Unlock()
	return s.remove(victims)
}

// remove removes files. REQUIRES: names is held, and the files are not in use.
func (s *Store) remove(victims []string) error {
	if len(victims) == 0 {
		return nil
	}
	var failed error
	for _, name := range victims {
		if err := s.removeName(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, fmt.Errorf("snapshot: removing an old one: %w", err))
		}
	}
	if err := s.fsys.SyncDir(s.dir); err != nil {
		failed = errors.Join(failed, fmt.Errorf("snapshot: syncing the directory: %w", err))
	}
	return failed
}

// dropExpired drops the snapshots that Retain removes from the list, and returns their names.
func (s *Store) dropExpired(count int, upTo raft.Index) (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	above := sort.Search(len(s.images), func(i int) bool { return s.images[i].index > upTo })
	var kept []*image
	for _, part := range [][]*image{s.images[:above], s.images[above:]} {
		first := oldestKept(part, count)
		for i, img := range part {
			if i >= first || img.pins > 0 {
				kept = append(kept, img)
			} else {
				names = append(names, img.name)
			}
		}
	}
	s.images = kept
	return names
}

// oldestKept returns the index in images of the oldest of the newest count undamaged snapshots, or
// 0 if there are fewer.
func oldestKept(images []*image, count int) int {
	for i := len(images) - 1; i >= 0; i-- {
		if images[i].bad == nil {
			count--
		}
		if count == 0 {
			return i
		}
	}
	return 0
}

// staleParts returns the names of the partially received snapshots up to an index that no receiver
// is using.
func (s *Store) staleParts(upTo raft.Index) ([]string, error) {
	names, err := s.fsys.List(s.dir)
	if err != nil {
		return nil, fmt.Errorf("snapshot: listing the directory %s: %w", s.dir, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var stale []string
	for _, name := range names {
		if strings.HasSuffix(name, partSuffix) && !s.receiving[name] && indexInName(name) <= upTo {
			stale = append(stale, name)
		}
	}
	return stale, nil
}

// adopt renames a finished, synced file to its final name. If the store already has an undamaged
// copy of the snapshot, the file is dropped.
func (s *Store) adopt(aside string, m Meta) error {
	s.names.Lock()
	defer s.names.Unlock()
	if s.Has(m) {
		return s.fsys.Remove(path.Join(s.dir, aside))
	}
	name := m.name()
	if err := s.fsys.Rename(path.Join(s.dir, aside), path.Join(s.dir, name)); err != nil {
		return err
	}
	if err := s.fsys.SyncDir(s.dir); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.insert(&image{name: name, index: m.Base.ID.Index, meta: m})
	return nil
}

// fileName returns the name of a snapshot's file, which consists of its index and digest.
func fileName(i raft.Index, d Digest, suffix string) string {
	return fmt.Sprintf("%016x-%v%s", uint64(i), d, suffix)
}

// indexInName returns the index in a file's name, or 0.
func indexInName(name string) raft.Index {
	if len(name) < 16 {
		return 0
	}
	i, err := strconv.ParseUint(name[:16], 16, 64)
	if err != nil {
		return 0
	}
	return raft.Index(i)
}
