package kv_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/ledgerkv/ledgerkv/kv"
)

// A request reaches its tenant's store by name, whichever nodes have its replicas.
func ExampleHost_DB() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()
	host := store.Host()
	if _, err := host.CreateGroup(ctx, kv.NewGroup{Name: "acme"}); err != nil {
		log.Fatal(err)
	}

	db := host.DB("acme")
	if _, err := db.Put(ctx, []byte("plan"), []byte("gold")); err != nil {
		log.Fatal(err)
	}
	item, err := db.Get(ctx, []byte("plan"))
	fmt.Println(string(item.Value), err)

	_, err = host.DB("globex").Get(ctx, []byte("plan"))
	fmt.Println("no such store:", errors.Is(err, kv.ErrNoGroup))
	// Output:
	// gold <nil>
	// no such store: true
}

// A function runs for each store on this node, including those that are created later.
func ExampleHost_EachStore() {
	store, done := exampleStore()
	defer done()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	host := store.Host()

	started := make(chan string, 2)
	ended := make(chan error)
	go func() {
		ended <- host.EachStore(ctx, func(ctx context.Context, name string, db kv.DB) error {
			started <- name
			<-ctx.Done() // Run the workers of db here, until the store leaves this node.
			return nil
		})
	}()
	fmt.Println("working on", <-started)

	if _, err := host.CreateGroup(ctx, kv.NewGroup{Name: "acme"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println("working on", <-started)

	stop()
	fmt.Println(<-ended)
	// Output:
	// working on kv
	// working on acme
	// context canceled
}
