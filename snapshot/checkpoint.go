package snapshot

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A checkpoint is a directory with an engine's files and a base file. It has its final name only
// while it is complete: it is renamed after it was filled, and before it is emptied.
const (
	checkpointSuffix    = ".ckpt"
	tmpCheckpointSuffix = ".ckpt-tmp"
	baseFileName        = "BASE"
)

var errNoCheckpointer = errors.New("it is a checkpoint, and reading it needs the statemachine.Checkpointer " +
	"of its state machine, such as a kv.Factory")

// SetCheckpointer sets what makes and reads the checkpoints. Without one, they are listed but can't
// be opened. Call it before the Store is shared.
func (s *Store) SetCheckpointer(c statemachine.Checkpointer) { s.checkpointer = c }

// CreateCheckpoint durably adds a checkpoint of a machine. baseAt returns the base for the last entry
// that the checkpoint includes. The error is errors.ErrUnsupported if the machine needs a full
// snapshot instead. Other errors are as for [Writer.Commit]. CreateCheckpoint blocks on the disk.
func (s *Store) CreateCheckpoint(
	machine statemachine.Machine, baseAt func(raft.Index) (raft.Base, error),
) (Meta, error) {
	if s.checkpointer == nil || !s.checkpointer.PrefersCheckpoint(machine) {
		return Meta{}, errors.ErrUnsupported
	}
	name := s.tmpCheckpointName()
	dir := path.Join(s.dir, name)
	m, err := s.fillCheckpoint(dir, machine, baseAt)
	if err == nil && !s.Has(m) {
		err = s.adopt(name, m)
	}
	_ = s.fsys.RemoveAll(dir) // The next Open tries again.
	if err != nil {
		return Meta{}, fmt.Errorf("snapshot: making a checkpoint in %s: %w", s.dir, err)
	}
	return m.clone(), nil
}

func (s *Store) tmpCheckpointName() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asides++
	return fmt.Sprint(s.asides, tmpCheckpointSuffix)
}

func (s *Store) fillCheckpoint(
	dir string, machine statemachine.Machine, baseAt func(raft.Index) (raft.Base, error),
) (Meta, error) {
	if err := s.fsys.MkdirAll(dir); err != nil {
		return Meta{}, err
	}
	applied, size, err := s.checkpointer.Checkpoint(machine, dir)
	if err != nil {
		return Meta{}, err
	}
	base, err := baseAt(applied)
	if err != nil {
		return Meta{}, err
	}
	raw := binary.LittleEndian.AppendUint64(encodeHeader(s.identity, base), size)
	m := Meta{Identity: s.identity, Base: base, Bytes: size, Digest: sha256.Sum256(raw), Checkpoint: true}
	return m.clone(), fs.WriteFileAtomic(s.fsys, dir, path.Join(dir, baseFileName), raw)
}

// checkpointLayout reads a checkpoint's base file. The digest in the name is its checksum.
func (s *Store) checkpointLayout(name string) (*layout, error) {
	full := path.Join(s.dir, name, baseFileName)
	f, err := s.fsys.Open(full)
	if err != nil {
		return nil, fmt.Errorf("snapshot: opening: %w", err)
	}
	defer f.Close()
	length, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("snapshot: the size of %s: %w", full, err)
	}
	h, err := readHeader(f, full, length)
	if err != nil {
		return nil, err
	}
	size := make([]byte, 8)
	if err := readFull(f, full, length, size, int64(len(h.raw))); err != nil {
		return nil, err
	}
	m := Meta{Identity: h.identity, Base: h.base, Bytes: binary.LittleEndian.Uint64(size),
		Digest: sha256.Sum256(append(h.raw, size...)), Checkpoint: true}
	return &layout{meta: m}, s.checkName(m, name)
}

// removeName removes a snapshot's file or a checkpoint's directory. REQUIRES: names is held.
func (s *Store) removeName(name string) error {
	full := path.Join(s.dir, name)
	if !strings.HasSuffix(name, checkpointSuffix) {
		return s.fsys.Remove(full)
	}
	// A full disk may refuse the rename, and needs the space most. A crash then leaves a damaged
	// checkpoint, on which nothing depends.
	aside := path.Join(s.dir, s.tmpCheckpointName())
	if err := s.fsys.Rename(full, aside); err != nil {
		return s.fsys.RemoveAll(full)
	}
	return errors.Join(s.fsys.SyncDir(s.dir), s.fsys.RemoveAll(aside))
}

// ScrubCheckpoint starts a pass over a checkpoint's files; see statemachine.Scrubber. Damage ends the
// pass, and is reported by [Store.Damaged]. The pass does not keep the checkpoint from being removed.
func (s *Store) ScrubCheckpoint(m Meta) (next func() (n int, err error)) {
	if s.checkpointer == nil {
		return func() (int, error) { return 0, nil }
	}
	step := s.checkpointer.ScrubCheckpoint(path.Join(s.dir, m.name()))
	opened := false
	return func() (n int, err error) {
		r, err := s.Open(m)
		if errors.Is(err, ErrNotFound) {
			return 0, nil
		}
		if err != nil {
			return 0, err
		}
		defer r.Close()
		if opened {
			n, err = step()
			err = r.checkpointError(err)
		} else {
			n = 1
			err = r.rewind(&r.inOrder)
			opened = err == nil
		}
		if !s.Has(m) {
			return 0, nil
		}
		return n, err
	}
}
