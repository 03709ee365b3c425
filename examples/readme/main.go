// Command readme is the program in the repository's README. Its tests have the README's further steps.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/ledgerkv/ledgerkv/kv"
)

func main() {
	ctx := context.Background()
	store := must(kv.Open(kv.Options{Dir: "data", Groups: []kv.GroupOptions{kv.LogGroup(2, "events")}}))
	defer store.Close()

	must(store.Put(ctx, []byte("fruit/apple"), []byte("red")))
	revision := must(store.Put(ctx, []byte("fruit/pear"), []byte("green")))
	fmt.Printf("%s\n", must(store.Get(ctx, []byte("fruit/apple"))).Value) // red
	for _, item := range must(store.Range(ctx, kv.RangeOptions{Prefix: []byte("fruit/")})).Items {
		fmt.Printf("%s is %s\n", item.Key, item.Value) // fruit/apple is red, then fruit/pear is green
	}
	for batch, err := range store.Watch(ctx, kv.WatchOptions{Prefix: []byte("fruit/"), Revision: revision}) {
		fmt.Printf("%s changed\n", must(batch, err).Events[0].Item.Key)
		break // otherwise the loop waits for the next change
	}

	events := store.CommitLog("events")
	at := must(events.Append(ctx, []byte("harvested")))
	fmt.Printf("%s\n", must(events.Get(ctx, at.Index)).Body) // harvested
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
