package kv_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/ledgerkv/ledgerkv/kv"
)

func ExampleStore_WhileOpen() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	store, err := kv.Open(kv.Options{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()

	err = store.WhileOpen(context.Background(), func(ctx context.Context) error {
		if _, err := store.Put(ctx, []byte("members/a"), nil); err != nil {
			return err
		}
		go store.Close()
		<-ctx.Done() // Close has begun, and the store still works.
		result, err := store.Delete(context.WithoutCancel(ctx), []byte("members/a"))
		fmt.Println("deleted:", result.Deleted)
		return err
	})
	fmt.Println(err)
	// Output:
	// deleted: 1
	// <nil>
}
