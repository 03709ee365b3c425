package kv_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"

	"github.com/ledgerkv/ledgerkv/kv"
)

// Give each tenant a store of its own, without a restart.
func ExampleHost_CreateGroup() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "tenants")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	host := store.Host()

	// On a larger cluster, Replicas: 3 would place the store on three of the nodes.
	group, err := host.CreateGroup(ctx, kv.NewGroup{Name: "acme"})
	if err != nil {
		log.Fatal(err)
	}
	acme := host.Store("acme")
	if _, err := acme.Put(ctx, []byte("plan"), []byte("gold")); err != nil {
		log.Fatal(err)
	}
	fmt.Println(group.Name, "is on", group.Voters)

	if err := host.DropGroup(ctx, "acme"); err != nil {
		log.Fatal(err)
	}
	_, err = acme.Get(ctx, []byte("plan"))
	fmt.Println("dropped:", errors.Is(err, kv.ErrGroupDropped))
	// Output:
	// acme is on [n1]
	// dropped: true
}
