package undo_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	check(err)
	defer os.RemoveAll(dir)
	store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	check(err)
	defer store.Close()
	for _, topic := range []string{"orders", "refunds"} {
		_, err := store.Put(ctx, []byte("topics/"+topic), []byte("8 queues"))
		check(err)
	}
	_, err = store.DeletePrefix(ctx, []byte("topics/")) // the mistake
	check(err)

	found, err := undo.Deletes(ctx, store, undo.DeletesOptions{MinKeys: 2})
	check(err)
	mistake := found.Deletes[0]
	fmt.Printf("revision %d deleted %d keys in %s\n", mistake.Revision, mistake.Keys, mistake.Prefix)

	result, err := undo.Prefix(ctx, store, undo.Options{Delete: mistake.ID})
	check(err)
	fmt.Println(result.Keys[undo.Create], "keys are back")
	// Output:
	// revision 3 deleted 2 keys in topics/
	// 2 keys are back
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
