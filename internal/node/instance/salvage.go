package instance

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/offline/salvage"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Salvaged is the state of a group that Salvage recovered from a directory.
type Salvaged struct {
	// Machine holds the state. The caller must close it.
	Machine statemachine.Machine
	// Last is the last entry that was applied to Machine.
	Last raft.EntryID
	// Complete is true if Machine appears to include every entry that the directory held. Complete is
	// false if an entry after Last is known to have existed, or if damage could hide such an entry.
	Complete bool
	// Faults lists all damage that was found, even in files that were not needed.
	Faults []error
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
	s, err := salvage.Read(ctx, cmp.Or(fsys, fs.OS), dir, in, factory)
	if err != nil {
		return nil, err
	}
	return &Salvaged{Machine: s.Machine, Last: s.Last, Complete: s.Complete, Faults: s.Faults}, nil
}
