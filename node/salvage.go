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

// Salvaged is the state of a group as a directory holds it.
type Salvaged struct {
	// Machine is the caller's to close.
	Machine statemachine.Machine
	// Last is the last entry in the state.
	Last EntryID
	// Complete: Last is the last entry that the directory holds or is known to have held.
	Complete bool
	// Faults is everything that is damaged, also where it was not needed.
	Faults []error

	// checksum is that of Last, to which the next entry is chained; format is in force after it.
	checksum uint32
	format   uint32
}

// Salvage fills a machine from what is left in the directory of a group whose majority is lost (a
// nil fsys is the operating system's files): from the newest snapshot that can be read, and from
// all of the log that goes on from there. A restarted node applies only entries known to be
// committed, which are few without the other nodes. Salvage applies all, so the last ones may never
// have been committed. It stops at the first damaged entry after the snapshot. It changes nothing
// in the directory. in is the result of ledger.Inspect for the same directory, and the factory's
// machines should be in memory. It fails when there is nothing to begin with, and with ctx's error.
// It blocks on the device.
func Salvage(ctx context.Context, fsys vfs.FS, dir string, in *ledger.Inspection, factory statemachine.Factory) (*Salvaged, error) {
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
		err = errors.Join(append([]error{fmt.Errorf("node: nothing of the state can be read from %s, which held entries up to %d", dir, end)}, s.Faults...)...)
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

// fill opens the machine and fills it from the newest snapshot that can be read. It gives the end
// of the newest one, readable or not.
func (s *Salvaged) fill(fsys fs.FS, dir string, in *ledger.Inspection, factory statemachine.Factory) (end raft.Index, err error) {
	images, err := snapshot.View(fsys, dir, snapshot.Identity{Cluster: in.Identity.Cluster, Group: in.Identity.Group, Incarnation: in.Identity.Incarnation})
	if err != nil {
		return 0, err
	}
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
		entries = []statemachine.Entry{{Index: statemachine.Index(rec.ID.Index), Term: uint64(rec.ID.Term), Time: rec.Time, Format: s.format, Body: rec.Body, Unheard: true}}
	}
	s.Last, s.checksum = rec.ID, rec.Checksum
	return s.Machine.Apply(entries, statemachine.Index(rec.ID.Index), make([]statemachine.Result, len(entries)))
}
