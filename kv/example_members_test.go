package kv_test

import (
	"context"
	"log"
	"os"

	"github.com/ledgerkv/ledgerkv/kv"
)

// Add a node that is already running with Options.Join. It becomes a voter once it has caught up.
func ExampleStore_ChangeMembers() {
	var store *kv.Store // any member's store, from kv.Open
	ctx, address := context.Background(), "host-d:7412"

	change := kv.MemberChange{Kind: kv.AddLearner, ID: "n4", Address: address, Promote: true}
	if _, err := store.ChangeMembers(ctx, []kv.MemberChange{change}, nil); err != nil {
		log.Fatal(err)
	}
}

// Start every replica of a service from the same options. n1 starts the cluster, and the others join.
func ExampleHost_WaitJoined() {
	ctx, dir, name, address := context.Background(), "data", kv.NodeID("n2"), "host-b:7412"

	store, err := kv.Open(kv.Options{
		Dir: dir, Node: name, Listen: address,
		Peers:  []kv.Peer{{ID: "n1", Address: "host-a:7412"}}, // n1 starts the cluster
		Seeds:  []string{"host-a:7412", "host-b:7412", "host-c:7412"},
		Secret: os.Getenv("SECRET"), // admits the nodes that have it
	})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	if err := store.Host().WaitJoined(ctx); err != nil {
		log.Print(err)
	}
}
