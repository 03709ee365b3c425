package fsm_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
)

// The counter is archived continuously, and continues after the loss of its disk.
func Example_archive() {
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	opts := kv.Options{
		Dir:     filepath.Join(dir, "data"),
		Groups:  []kv.GroupOptions{kv.MachineGroup(2, "counter", fsm.Factory(func() *Counter { return new(Counter) }))},
		Archive: kv.ArchiveOptions{Storage: archive.Dir(filepath.Join(dir, "backups")), RestoreIfEmpty: true},
	}
	for range 2 {
		store, err := kv.Open(opts)
		if err != nil {
			log.Fatal(err)
		}
		counter, err := fsm.Attach[*Counter](store.Host().Group("counter"))
		if err != nil {
			log.Fatal(err)
		}
		result, err := counter.Propose(context.Background(), []byte("5"))
		fmt.Println(string(result), err)
		store.Close() // takes a last backup
		os.RemoveAll(opts.Dir)
	}
	// Output:
	// 5 <nil>
	// 10 <nil>
}
