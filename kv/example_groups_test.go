package kv_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"slices"
	"time"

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

func ExampleHost_Cluster() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()
	if _, err := store.Host().CreateGroup(ctx, kv.NewGroup{Name: "acme", KeepHistory: time.Hour}); err != nil {
		log.Fatal(err)
	}

	cluster, err := store.Host().Cluster(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, n := range cluster.Nodes {
		fmt.Println(n.ID, "is being replaced:", n.ReplacedBy != "")
	}
	for _, g := range cluster.Groups {
		if !g.Declared { // it was created at run time
			fmt.Println(g.Name, "has", len(g.Voters), "of", g.IntendedVoters, "voters, and keeps", g.KeepHistory)
		}
	}
	fmt.Println("creating a group needs a majority of", cluster.CatalogVoters)
	fmt.Println("restored:", len(cluster.Lineage) > 1, "conflicts:", cluster.Conflicts)
	// Output:
	// n1 is being replaced: false
	// acme has 1 of 1 voters, and keeps 1h0m0s
	// creating a group needs a majority of [n1]
	// restored: false conflicts: []
}

// A deployment waits until the cluster has settled, before it restarts the next node.
func ExampleHost_Cluster_settled() {
	store, done := exampleStore()
	defer done()
	lacksVoters := func(g kv.GroupInfo) bool { return g.Starting || len(g.Voters) < g.IntendedVoters }
	settled := func(c kv.ClusterInfo) bool {
		return c.Waiting == "" && c.Unavailable == "" && !slices.ContainsFunc(c.Groups, lacksVoters)
	}

	cluster, err := store.Host().Cluster(context.Background())
	fmt.Println(settled(cluster), err)
	// Output: true <nil>
}
