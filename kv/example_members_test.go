package kv_test

import (
	"context"
	"log"

	"github.com/ledgerkv/ledgerkv/kv"
)

// Add a node that is already running with Options.Join. It becomes a voter once it has caught up.
func ExampleStore_ChangeMembers() {
	var store *kv.Store // the leader's store, from kv.Open
	ctx, address := context.Background(), "host-d:7412"

	change := kv.MemberChange{Kind: kv.AddLearner, ID: "n4", Address: address, Promote: true}
	if _, err := store.ChangeMembers(ctx, []kv.MemberChange{change}, nil); err != nil {
		log.Fatal(err)
	}
}
