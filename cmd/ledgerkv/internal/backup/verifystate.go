package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// verifySnapshots reads every snapshot of a group, and checks that the log continues from one of
// them. If live is set, a running node may remove snapshots meanwhile. It fails only when ctx is
// done.
func (l *LedgerJSON) verifySnapshots(ctx context.Context, p ledgerLocation, in *ledger.Inspection, live bool) error {
	dir := filepath.Join(p.dir, datadir.SnapshotsDir)
	id := snapshot.Identity{
		Cluster: in.Identity.Cluster, Group: in.Identity.Group, Incarnation: in.Identity.Incarnation,
	}
	store, err := snapshot.View(fs.ReadOnly, dir, id)
	if err != nil {
		l.fault(err)
		return nil
	}
	store.SetCheckpointer(new(kv.Factory))
	faults := store.Damaged()
	for _, meta := range store.List() {
		if err := readSnapshot(ctx, store, meta); ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			faults = append(faults, err)
		} else {
			l.Snapshots++
		}
	}
	for _, err := range faults {
		if !live || !errors.Is(err, fs.ErrNotExist) {
			l.fault(err)
		}
	}
	if base := in.Base.ID.Index; (p.machine || isDir(dir)) && store.End() < base {
		l.fault(fmt.Errorf("%s has no snapshot at or above entry %d, where the log begins", dir, base))
	}
	return nil
}

func readSnapshot(ctx context.Context, store *snapshot.Store, meta snapshot.Meta) error {
	r, err := store.Open(meta)
	if err != nil {
		return err
	}
	defer r.Close()
	for err == nil && ctx.Err() == nil {
		_, err = r.Next()
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// engineJSON is a node's Pebble directory that was verified.
type engineJSON struct {
	Dir string `json:"dir"`
	findings
}

// verifyEngine reads the files of a node's Pebble store, and checks that each group's state ends
// within its log. It returns nil if the node has no such store, and fails only when ctx is done.
func verifyEngine(ctx context.Context, source config.Source, ledgers []LedgerJSON, live bool) (*engineJSON, error) {
	dir := source.Dir
	e := &engineJSON{Dir: filepath.Join(dir, datadir.EnginesDir)}
	if c, err := source.Load(); (err == nil && c.Engine == kv.BTree) || !isDir(e.Dir) {
		return nil, nil
	}
	// A running node's log and state are read at different times, so they can't be compared.
	ledgers = slices.DeleteFunc(slices.Clone(ledgers), func(l LedgerJSON) bool { return live || l.sound.node != dir })
	var places []statemachine.Place
	for _, l := range ledgers {
		places = append(places, l.sound.state)
	}
	applied, faults, err := pebble.Verify(ctx, e.Dir, places)
	for tries := 1; live && len(faults) > 0 && tries < liveTries; tries++ {
		applied, faults, err = pebble.Verify(ctx, e.Dir, places)
	}
	if err != nil {
		return nil, err
	}
	for _, err := range faults {
		// A compaction of the running node may have removed the file.
		if !live || !errors.Is(err, os.ErrNotExist) {
			e.fault(err)
		}
	}
	for i, index := range applied {
		switch l := ledgers[i].sound; {
		case raft.Index(index) > l.last: // not a CorruptionError, which advises moving the engine away
			e.fault(fmt.Errorf("the state of group %s ends with entry %d, but its log ends with entry %d: "+
				"the log has lost entries, or one of the two is not this replica's; "+
				"keep %s, which may be the only copy of those entries", ledgers[i].Group, index, l.last, e.Dir))
		case index != 0 && raft.Index(index) < l.base:
			e.fault(&pebble.CorruptionError{Path: e.Dir, Err: fmt.Errorf(
				"the state of group %s ends with entry %d, expected %d to %d, the range of its log",
				ledgers[i].Group, index, l.base, l.last)})
		}
	}
	return e, nil
}

// liveTries is how many times the engine of a running node is read before its faults are reported.
const liveTries = 3

// intactLedger is what an engine's state is compared with. It is zero for a damaged ledger.
type intactLedger struct {
	node       string
	state      statemachine.Place
	base, last raft.Index
}

func (e *engineJSON) print(w io.Writer) error {
	_, err := fmt.Fprintf(w, "%s: %s\n", e.Dir, e.verdict())
	if err == nil {
		err = e.findings.print(w)
	}
	return err
}
