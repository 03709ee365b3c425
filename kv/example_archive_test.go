package kv_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// A program archives continuously, loses its disk, and starts again with the same options.
func ExampleArchiveOptions_restoreIfEmpty() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	backups := filepath.Join(dir, "backups")
	opts := kv.Options{Dir: filepath.Join(dir, "data")}

	opts.Archive = kv.ArchiveOptions{Storage: archive.Dir(backups), RestoreIfEmpty: true}
	store, err := kv.Open(opts)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := store.Put(ctx, []byte("color"), []byte("blue")); err != nil {
		log.Fatal(err)
	}
	store.Close() // takes a last backup
	os.RemoveAll(opts.Dir)

	store, err = kv.Open(opts)
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	item, err := store.Get(ctx, []byte("color"))
	fmt.Println(string(item.Value), err)
	// Output: blue <nil>
}
