// Command readme is the program in the repository's README. Its tests add a stream and a log.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type Topic struct{ Queues int }

var topics = table.New[string, Topic]("topics")

func main() {
	ctx := context.Background()
	store, err := kv.Open(kv.Options{Dir: "data"})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	err = kv.Update(ctx, store, func(tx *kv.Tx) error { // runs again on a conflict, commits at most once
		topics.Put(tx, "orders", Topic{Queues: 8})
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	cache := topics.Mirror(ctx, store)    // a local copy that follows the store
	fmt.Println(cache.Get(ctx, "orders")) // {8} <nil>
}
