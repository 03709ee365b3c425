package node

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Salvaged is the state of a group that Salvage recovered from a directory.
type Salvaged struct {
	// Machine holds the state. The caller must close it.
	Machine statemachine.Machine
	// Last is the last entry that was applied to Machine.
	Last EntryID
	// Complete is true if Machine appears to include every entry that the directory held. Complete is
	// false if an entry after Last is known to have existed, or if damage could hide such an entry.
	Complete bool
	// Faults lists all damage that was found, even in files that were not needed.
	Faults []error

	// checksum is that of Last, to which the next entry is chained; format is the active one after it.
	checksum uint32
	format   uint32
}

// Salvage recovers a group's state from one node's directory after the group has permanently lost
// its quorum. It loads the latest readable snapshot into a state machine, and applies the log
// entries that follow the snapshot, up to the first damaged entry. Salvage does not check whether
// the entries were committed, so the state can include uncommitted writes. Salvage modifies nothing
// in the directory.
//
// dir is the group's own directory, inside the node's data directory. The argument named "in" must
// be the result of [ledger.Inspect] for dir. The factory should create in-memory state machines. A
// nil fsys selects the operating system's file system. Salvage fails if the group had entries but
// none of its state can be read, or if ctx is done.
func Salvage(
	ctx context.Context, fsys vfs.FS, dir string, in *ledger.Inspection, factory statemachine.Factory,
) (*Salvaged, error) {
	fsys = cmp.Or(fsys, fs.OS)
	s := &Salvaged{}
	end, err := s.fill(fsys, path.Join(dir, "images"), in, factory)
	if err != nil {
		return nil, err
	}
	snapshotEnd := s.Last.Index
	digest, faults, err := in.Walk(func(rec ledger.Record) error {
		if err := ctx.Err(); err != nil || rec.ID.Index != s.Last.Index+1 || rec.PrevChecksum != s.checksum {
			return err // it is in the snapshot, or comes after a damaged entry
		}
		return s.apply(&rec)
	})
	s.Faults = append(s.Faults, faults...)
	end = max(end, digest.Last.Index, in.Durable.Index)
	if err == nil && s.Last.Index == 0 && end > 0 {
		err = errors.Join(append([]error{
			fmt.Errorf("node: nothing of the state can be read from %s, which held entries up to %d", dir, end)},
			s.Faults...)...)
	}
	if err != nil {
		return nil, errors.Join(err, s.Machine.Close())
	}
	// Damage up to here doesn't matter: the snapshot has these entries, and the log can be read after
	// them.
	harmless := min(snapshotEnd, digest.Last.Index)
	s.Complete = s.Last.Index >= end && !slices.ContainsFunc(faults, func(err error) bool {
		var corrupt *ledger.CorruptionError
		// Without an index the damage may be at the end of the log.
		return !errors.As(err, &corrupt) || corrupt.Index == 0 || corrupt.Index > harmless
	})
	return s, nil
}

// fill opens the machine and fills it from the newest snapshot that can be read. It returns the end
// of the newest one, readable or not.
func (s *Salvaged) fill(
	fsys fs.FS, dir string, in *ledger.Inspection, factory statemachine.Factory,
) (end raft.Index, err error) {
	images, err := snapshot.View(fsys, dir,
		snapshot.Identity{Cluster: in.Identity.Cluster, Group: in.Identity.Group, Incarnation: in.Identity.Incarnation})
	if err != nil {
		return 0, err
	}
	images.SetCheckpointer(checkpointerOf(factory))
	s.Faults, end = images.Problems(), images.End()
	for _, meta := range slices.Backward(images.List()) {
		if s.Machine, err = factory.Open(statemachine.Place{}); err != nil {
			return 0, err
		}
		reader, err := images.Open(meta)
		if err == nil {
			err = errors.Join(s.Machine.Restore(reader), reader.Close())
		}
		if err == nil {
			s.Last, s.checksum, s.format = meta.Base.ID, meta.Base.Checksum, meta.Base.Format
			return end, nil
		}
		if errors.Is(err, fs.ErrNoSpace) { // nothing is wrong with the snapshot
			return 0, errors.Join(err, s.Machine.Close())
		}
		s.Faults = append(s.Faults, err)
		if err := s.Machine.Close(); err != nil {
			return 0, err
		}
	}
	s.format = in.Base.Format
	if in.Base.ID.Index == 0 {
		s.checksum = in.Base.Checksum
	}
	s.Machine, err = factory.Open(statemachine.Place{})
	return end, err
}

func (s *Salvaged) apply(rec *ledger.Record) error {
	var entries []statemachine.Entry
	switch rec.Kind {
	case raft.KindFormat:
		s.format = binary.LittleEndian.Uint32(rec.Body)
	case raft.KindData:
		entries = []statemachine.Entry{machineEntry(rec, s.format, true)}
	}
	s.Last, s.checksum = rec.ID, rec.Checksum
	return s.Machine.Apply(entries, statemachine.Index(rec.ID.Index), make([]statemachine.Result, len(entries)))
}
