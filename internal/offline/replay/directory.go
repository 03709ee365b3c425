package replay

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/offline/salvage"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Copy is the state of a stopped replica after the last entry of its log. It no longer depends on the
// replica's directory.
type Copy struct {
	*kvmachine.Machine
	// Confirmed is set if the replica alone decides what is committed, so that its log is the store's.
	Confirmed bool

	scratch *scratch // nil if the state is in memory
}

// Factory opens machines in memory, and reads checkpoints.
type Factory interface {
	statemachine.Factory
	statemachine.Checkpointer
}

// Directory is a store in a stopped node's directory.
type Directory struct {
	Dir, Group string
	InMemory   Factory
	// CheckStore fails if the group has a user's state machine, which the node file does not record.
	CheckStore func(raft.GroupID) error
	// Progress, if not nil, receives the number of bytes that have been copied so far.
	Progress func(bytes int64)
}

// Load replays the store, and changes nothing in the directory. It fails if an entry may be missing.
// Close the result.
func (d Directory) Load(ctx context.Context) (*Copy, error) {
	c := new(Copy)
	if err := whileStopped(ctx, d.Dir, func() error { return d.load(ctx, c) }); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (d Directory) load(ctx context.Context, c *Copy) error {
	id, err := datadir.ReadIdentity(fs.ReadOnly, d.Dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("expected the data directory of one node, which has a file %s: %w", datadir.NodeFile, err)
	case err != nil:
		return err
	case id.Restoring:
		return datadir.InterruptedRestore(d.Dir)
	case id.RecoveringFrom != 0:
		return errors.New("its recovery was interrupted; run that again")
	}
	cluster, err := identity.Load(fs.ReadOnly, d.Dir, id.Directory)
	if err != nil {
		return err
	}
	group, err := d.find(id, cluster)
	if err != nil {
		return err
	}
	files, err := datadir.View(fs.ReadOnly, d.Dir)
	if err != nil {
		return unreadable(err)
	}
	dir := datadir.Replica(d.Dir, group)
	log, err := ledger.Inspect(files, dir)
	if err != nil {
		return unreadable(err)
	}
	if of := log.Identity; of.Cluster != id.Cluster || of.Group != group || of.Directory != id.Directory {
		return fmt.Errorf("%s holds group %d of node %s, which is not this directory's", dir, of.Group, of.Node)
	}
	state, err := c.fill(ctx, d, files, dir, log)
	// Another machine's snapshots look damaged, and its entries change nothing.
	if err != nil || c.Revision() == 0 {
		if err := d.CheckStore(group); err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	// A node that was replaced, or has lost entries, can't vouch for its log even as the only voter.
	replaced := id.SupersededBy != 0 || cluster.Stopped != ""
	lostEntries := log.State.VotesLost || log.State.VoteFloor != raft.EntryID{}
	c.Confirmed = isOnlyVoter(id.MemberID(), state.Members) && !replaced && !lostEntries
	return nil
}

// find returns the ID of the store.
func (d Directory) find(id *datadir.Identity, cluster *identity.File) (raft.GroupID, error) {
	var names []string
	for _, g := range id.Groups {
		switch known := cluster.Group(g.ID); {
		case known.Dropped, known.Retired != 0: // Its files are about to be deleted.
		case g.Name == d.Group && g.Machine:
			return g.ID, nil
		case g.Name == d.Group:
			return 0, fmt.Errorf(`the group %q is a log, not a store; read it with "ledgerkv ledger dump"`, g.Name)
		case g.Machine:
			names = append(names, g.Name)
		}
	}
	return 0, fmt.Errorf("%w: expected one of %q, found %q", model.ErrNoGroup, names, d.Group)
}

// mayExceedMemory reports whether the node has Pebble. Only then can a store be larger than memory.
func (d Directory) mayExceedMemory() bool {
	_, err := os.Stat(filepath.Join(d.Dir, datadir.EnginesDir))
	return err == nil
}

// Salvage replays what is readable of the replica in dir, even if entries are missing. It uses only the fields Dir and
// InMemory. Close the copy.
func (d Directory) Salvage(ctx context.Context, dir string, log *ledger.Inspection) (*Copy, *salvage.State, error) {
	if d.mayExceedMemory() && memlimit.Find(0).Total() > 0 {
		if c, state, err := d.salvageOnDisk(ctx, dir, log); err == nil {
			return c, state, nil
		}
		// A salvage is a last resort, so it goes on without a usable temporary directory.
	}
	state, err := salvage.Read(ctx, fs.ReadOnly, dir, log, d.InMemory)
	if err != nil {
		return nil, nil, err
	}
	return &Copy{Machine: state.Machine.(*kvmachine.Machine)}, state, nil
}

func (d Directory) salvageOnDisk(
	ctx context.Context, dir string, log *ledger.Inspection,
) (*Copy, *salvage.State, error) {
	scratch, err := newScratch(ctx)
	if err != nil {
		return nil, nil, err
	}
	c := &Copy{scratch: scratch}
	state, err := salvage.Read(ctx, fs.ReadOnly, dir, log, &copier{Factory: d.InMemory, ctx: ctx, scratch: scratch})
	if err == nil {
		c.Machine = state.Machine.(countedMachine).Machine
		// A fault of the temporary database must not pass for damage, and so cut the salvage short.
		err = context.Cause(scratch.guarded)
		if faults := errors.Join(state.Faults...); errors.Is(faults, statemachine.ErrNoSpace) {
			err = faults
		}
	}
	if err != nil {
		c.Close()
		return nil, nil, err
	}
	return c, state, nil
}

// fill loads the replica in dir into c.
func (c *Copy) fill(
	ctx context.Context, d Directory, files fs.FS, dir string, log *ledger.Inspection,
) (_ *salvage.State, err error) {
	if d.mayExceedMemory() {
		if c.scratch, err = newScratch(ctx); err != nil {
			return nil, err
		}
	}
	machines := &copier{Factory: d.InMemory, ctx: ctx, scratch: c.scratch, progress: d.Progress}
	state, err := salvage.Read(ctx, files, dir, log, machines)
	if err == nil {
		c.Machine = state.Machine.(countedMachine).Machine
	}
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case c.scratch != nil && c.scratch.guarded.Err() != nil:
		return nil, context.Cause(c.scratch.guarded)
	case err != nil:
		return nil, unreadable(err)
	case state.Format > datadir.HighestFormat:
		return nil, fmt.Errorf("the log has entry format %d, and this program knows formats up to %d; use a newer one",
			state.Format, datadir.HighestFormat)
	case !state.Complete:
		missing := fmt.Errorf("the entries after %d can't be read", state.Last.Index)
		return nil, unreadable(errors.Join(append([]error{missing}, state.Faults...)...))
	}
	// A snapshot that could not even be listed may be newer than the log.
	denied := func(err error) bool { return errors.Is(err, os.ErrPermission) }
	if i := slices.IndexFunc(state.Faults, denied); i >= 0 {
		return nil, unreadable(state.Faults[i])
	}
	return state, nil
}

// unreadable adds the remedy to the error for a replica's files.
func unreadable(err error) error {
	switch {
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("%w; try again as a user who may read the files", err)
	case errors.Is(err, fs.ErrNoSpace):
		return err
	}
	return fmt.Errorf(`%w; "ledgerkv ledger verify" lists any damage, and "ledgerkv ledger backup" saves what is left`,
		err)
}

func isOnlyVoter(id raft.NodeID, members raft.Configuration) bool {
	other := func(voter raft.NodeID) bool { return voter != id }
	return members.IsVoter(id) && !slices.ContainsFunc(append(members.Voters(), members.Outgoing()...), other)
}

// Close deletes the state. Errors are ignored, because nothing in it is needed any more.
func (c *Copy) Close() {
	if c.scratch != nil {
		c.scratch.close(c.Machine)
	} else if c.Machine != nil {
		_ = c.Machine.Close()
	}
}
