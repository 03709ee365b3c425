package snapshot_test

import (
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// A snapshot is written chunk by chunk, and exists once Commit has succeeded.
func ExampleStore() {
	store, err := snapshot.Open(disk.New(1), "images", snapshot.Identity{Group: 1, Incarnation: 1})
	if err != nil {
		panic(err)
	}
	w, err := store.Create(raft.Base{ID: raft.EntryID{Index: 42, Term: 2}})
	if err != nil {
		panic(err)
	}
	defer w.Abort()
	for _, chunk := range []string{"alpha", "beta"} {
		if err := w.Chunk([]byte(chunk)); err != nil {
			panic(err)
		}
	}
	if _, err := w.Commit(); err != nil {
		panic(err)
	}

	newest, _ := store.Newest()
	r, err := store.Open(newest)
	if err != nil {
		panic(err)
	}
	defer r.Close()
	fmt.Println("state at", newest.Base.ID)
	for {
		chunk, err := r.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			panic(err)
		}
		fmt.Printf("%s\n", chunk)
	}
	// Output:
	// state at 42(t2)
	// alpha
	// beta
}
