// Windows has no checkpoints, because it can't remove any link to a file that is open.

//go:build !windows

package pebble_test

import (
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// checkpointer is a statemachine.Checkpointer for one engine, so it needs no machine.
type checkpointer struct {
	engine *pebble.Engine
	opts   pebble.Options
}

func (checkpointer) PrefersCheckpoint(statemachine.Machine) bool { return true }

func (c checkpointer) Checkpoint(_ statemachine.Machine, dir string) (statemachine.Index, uint64, error) {
	return c.engine.Checkpoint(dir)
}

func (c checkpointer) OpenCheckpoint(dir string) (statemachine.Image, error) {
	return pebble.OpenCheckpoint(dir, c.opts)
}

func (c checkpointer) ScrubCheckpoint(dir string) func() (int, error) {
	return pebble.ScrubCheckpoint(dir, c.opts)
}

// baseAt stands for ledger.Ledger.BaseAt.
func baseAt(index raft.Index) (raft.Base, error) {
	members := raft.Configuration{Members: []raft.Member{{ID: "n1", Voter: true}}}
	return raft.Base{ID: raft.EntryID{Index: index, Term: 1}, Configuration: members}, nil
}

// A snapshot store keeps links to an engine's files instead of a copy of its state.
func ExampleEngine_Checkpoint() {
	dir, err := os.MkdirTemp("", "pebble")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	store, err := pebble.Open(filepath.Join(dir, "store"), pebble.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	engine, err := store.Engine(1, 0)
	if err != nil {
		log.Fatal(err)
	}
	if err := engine.Begin().Commit(8); err != nil {
		log.Fatal(err)
	}

	snapshots, err := snapshot.Open(fs.OS, filepath.Join(dir, "snapshots"), snapshot.Identity{Group: 1})
	if err != nil {
		log.Fatal(err)
	}
	snapshots.SetCheckpointer(checkpointer{engine: engine})
	meta, err := snapshots.CreateCheckpoint(nil, baseAt)
	if err != nil {
		log.Fatal(err)
	}
	scrub := snapshots.ScrubCheckpoint(meta)
	for {
		n, err := scrub()
		if err != nil {
			log.Fatal(err)
		}
		if n == 0 {
			break
		}
	}
	r, err := snapshots.Open(meta)
	if err != nil {
		log.Fatal(err)
	}
	defer r.Close()
	fmt.Println("linked:", meta.Checkpoint)
	fmt.Println("intact, and ends with entry", r.Base().ID.Index)
	// Output:
	// linked: true
	// intact, and ends with entry 8
}
