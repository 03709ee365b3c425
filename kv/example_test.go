package kv_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// exampleStore opens a store in a directory of its own; done closes it and removes the directory.
func exampleStore() (store *kv.Store, done func()) {
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	store, err = kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	return store, func() {
		if err := store.Close(); err != nil {
			log.Fatal(err)
		}
		os.RemoveAll(dir)
	}
}

func ExampleOpen() {
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()

	store, err := kv.Open(kv.Options{Dir: dir}) // one node, no port
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	revision, err := store.Put(ctx, []byte("topics/orders"), []byte("8 queues"))
	if err != nil {
		log.Fatal(err)
	}
	item, err := store.Get(ctx, []byte("topics/orders"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("revision %d: %s = %s, version %d\n", revision, item.Key, item.Value, item.Version)
	// Output: revision 1: topics/orders = 8 queues, version 1
}

// A node can have further stores and logs beside the one that Open returns.
func ExampleOpen_groups() {
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()

	messages := kv.LogGroup(3, "commitlog")
	messages.KeepFor = 72 * time.Hour
	topics, err := kv.Open(kv.Options{
		Dir:          dir,
		NodeOptions:  node.Options{ElectionTimeout: 2 * time.Second}, // for a slow network
		GroupOptions: node.GroupOptions{ImageEveryEntries: 1_000_000},
		Groups:       []kv.GroupOptions{kv.StoreGroup(2, "offsets"), messages},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer topics.Close() // closes everything
	revision, err := topics.Host().Store("offsets").Put(ctx, []byte("orders/billing"), []byte("17"))
	if err != nil {
		log.Fatal(err)
	}
	_, err = topics.CommitLog("commitlog").Append(ctx, []byte("order 18"))
	fmt.Println(revision, err)
	// Output: 1 <nil>
}

func ExampleStore_Txn() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()

	// The first client to put the key holds the lock; the other learns the holder's name.
	lock := []byte("locks/printer")
	for _, owner := range []string{"alice", "bob"} {
		result, err := store.Txn(ctx, kv.If(kv.Version(lock).Equals(0)).
			Then(kv.Put(lock, []byte(owner))).
			Else(kv.Get(lock)))
		if err != nil {
			log.Fatal(err)
		}
		if result.Succeeded {
			fmt.Println(owner, "has the lock since revision", result.Revision)
		} else {
			fmt.Printf("%s waits for %s\n", owner, result.Results[0].Item.Value)
		}
	}
	// Output:
	// alice has the lock since revision 1
	// bob waits for alice
}

// What Backup has written, ledgerkv restore reads, too, and the other way round.
func ExampleRestore() {
	old, done := exampleStore()
	defer done()
	ctx := context.Background()
	if _, err := old.Put(ctx, []byte("topics/orders"), []byte("8 queues")); err != nil {
		log.Fatal(err)
	}
	var file bytes.Buffer // as a rule an os.File, to be flushed with Sync
	if err := old.Backup(ctx, &file); err != nil {
		log.Fatal(err)
	}

	store, done := exampleStore()
	defer done()
	if err := kv.Restore(ctx, store, &file, kv.RestoreOptions{}); err != nil {
		log.Fatal(err)
	}
	item, err := store.Get(ctx, []byte("topics/orders"))
	fmt.Println(string(item.Value), err)
	// Output: 8 queues <nil>
}

func ExampleStore_Range() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()
	for _, topic := range []string{"orders", "payments", "audit"} {
		if _, err := store.Put(ctx, []byte("topics/"+topic), nil); err != nil {
			log.Fatal(err)
		}
	}

	// Two at a time: the next page begins just after the last key, at the same revision.
	page := kv.RangeOptions{From: []byte("topics/"), To: []byte("topics0"), Limit: 2}
	for more := true; more; {
		result, err := store.Range(ctx, page)
		if err != nil {
			log.Fatal(err)
		}
		for _, item := range result.Items {
			fmt.Println(string(item.Key))
			page.From = append(item.Key, 0)
		}
		page.Revision, more = result.Revision, result.More
	}
	// Output:
	// topics/audit
	// topics/orders
	// topics/payments
}

func ExampleStore_View() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()
	for _, value := range []string{"old", "new"} {
		if _, err := store.Put(ctx, []byte("k"), []byte(value)); err != nil {
			log.Fatal(err)
		}
	}

	past, err := store.View(ctx, kv.GetOptions{Revision: 1})
	if err != nil {
		log.Fatal(err)
	}
	item, err := past.Get([]byte("k"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s at revision %d\n", item.Value, past.Revision())
	// Output: old at revision 1
}

// Count bounds a queue, and Add keeps statistics without reading them.
func ExampleCount() {
	store, done := exampleStore()
	defer done()

	from, to := []byte("jobs/"), []byte("jobs0")
	for _, job := range []string{"jobs/a", "jobs/b", "jobs/c"} {
		result, err := store.Txn(context.Background(), kv.If(kv.Count(from, to).Less(2)).
			Then(kv.Put([]byte(job), nil), kv.Add([]byte("accepted"), 1)).
			Else(kv.Add([]byte("rejected"), 1)))
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(job, result.Succeeded, result.Results[len(result.Results)-1].Sum)
	}
	// Output:
	// jobs/a true 1
	// jobs/b true 2
	// jobs/c false 1
}
