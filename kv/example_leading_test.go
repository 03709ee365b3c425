package kv_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

func ExampleStore_WhileLeading() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	store, err := kv.Open(kv.Options{Dir: dir}) // With Seeds, the other replicas are on standby.
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	serve := func(ctx context.Context) {
		fmt.Println("active")
		stop()
		<-ctx.Done()
	}
	err = store.WhileLeading(ctx, func(ctx context.Context, token coord.Token) {
		err := kv.Update(ctx, store, func(tx *kv.Tx) error {
			tx.Require(coord.Fence(ctx)) // A former leader can't commit.
			tx.Put([]byte("state"), []byte("active"))
			return nil
		})
		if err == nil {
			serve(ctx) // Load your state, and work until ctx is canceled.
		}
	})
	fmt.Println(err)
	// Output:
	// active
	// context canceled
}
