package salvage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/apply"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// State is what Read has found. Its public form, node.Salvaged, documents the fields.
type State struct {
	Machine  statemachine.Machine
	Last     raft.EntryID
	Complete bool
	Faults   []error
	// Members and Format are the configuration and the entry format that are active after Last.
	Members raft.Configuration
	Format  uint32

	// checksum is that of Last, to which the next entry is chained.
	checksum uint32
}

// Read loads the latest readable snapshot in a replica's directory, and applies the entries after it, up
// to the first damaged one. The caller must close the machine.
func Read(
	ctx context.Context, fsys fs.FS, dir string, in *ledger.Inspection, factory statemachine.Factory,
) (*State, error) {
	s := &State{}
	end, err := s.fill(fsys, datadir.Snapshots(dir), in, factory)
	if err != nil {
		return nil, err
	}
	snapshotEnd := s.Last.Index
	digest, faults, err := in.Walk(func(rec ledger.Record) (err error) {
		if err := ctx.Err(); err != nil || rec.ID.Index != s.Last.Index+1 || rec.PrevChecksum != s.checksum {
			return err // it is in the snapshot, or comes after a damaged entry
		}
		s.Last = rec.ID
		s.checksum = rec.Checksum
		if rec.Kind == raft.KindConfig {
			// Members that can't be decoded are unknown, which is no reason to give up the data.
			s.Members, _ = raft.DecodeConfiguration(slices.Clone(rec.Body))
		}
		s.Format, err = apply.Replay(s.Machine, s.Format, rec)
		return err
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
func (s *State) fill(
	fsys fs.FS, dir string, in *ledger.Inspection, factory statemachine.Factory,
) (end raft.Index, err error) {
	images, err := snapshot.View(fsys, dir,
		snapshot.Identity{Cluster: in.Identity.Cluster, Group: in.Identity.Group, Incarnation: in.Identity.Incarnation})
	if err != nil {
		return 0, err
	}
	checkpointer, _ := factory.(statemachine.Checkpointer)
	images.SetCheckpointer(checkpointer)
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
			s.Last, s.checksum, s.Format = meta.Base.ID, meta.Base.Checksum, meta.Base.Format
			s.Members = meta.Base.Configuration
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
	s.Format = in.Base.Format
	s.Members = in.Base.Configuration
	if in.Base.ID.Index == 0 {
		s.checksum = in.Base.Checksum
	}
	s.Machine, err = factory.Open(statemachine.Place{})
	return end, err
}
