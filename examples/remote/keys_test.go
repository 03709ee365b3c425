package remote_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

// This file has the code of docs/guides/keys.md. Each example prints its output twice, for a store and for a client.

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// onBoth calls f with an embedded store and then with a client. Each starts with the given keys and values.
func onBoth(f func(ctx context.Context, db kv.DB), keysAndValues ...string) {
	dir, err := os.MkdirTemp("", "ledgerkv-example")
	check(err)
	defer os.RemoveAll(dir)
	store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	check(err)
	defer store.Close()
	c, stop := connect()
	defer stop()

	ctx := context.Background()
	for _, db := range []kv.DB{store, c} {
		for i := 0; i < len(keysAndValues); i += 2 {
			_, err := db.Put(ctx, []byte(keysAndValues[i]), []byte(keysAndValues[i+1]))
			check(err)
		}
		f(ctx, db)
	}
}

func Example_putAndGet() {
	onBoth(func(ctx context.Context, db kv.DB) {
		key := []byte("topics/orders")
		revision, err := db.Put(ctx, key, []byte("8 queues"))
		check(err)
		item, err := db.Get(ctx, key)
		check(err)
		fmt.Println(revision, string(item.Value)) // 1 8 queues

		_, err = db.Delete(ctx, key)
		check(err)
		_, err = db.Get(ctx, key)
		fmt.Println(errors.Is(err, kv.ErrNotFound)) // true
	})
	// Output:
	// 1 8 queues
	// true
	// 1 8 queues
	// true
}

func Example_range() {
	onBoth(func(ctx context.Context, db kv.DB) {
		page, err := db.Range(ctx, kv.RangeOptions{Prefix: []byte("topics/"), Limit: 100})
		check(err)
		for _, item := range page.Items {
			fmt.Printf("%s = %s\n", item.Key, item.Value)
		}
	}, "topics/refunds", "2 queues", "topics/orders", "8 queues", "users/ada", "admin")
	// Output:
	// topics/orders = 8 queues
	// topics/refunds = 2 queues
	// topics/orders = 8 queues
	// topics/refunds = 2 queues
}

func Example_all() {
	onBoth(func(ctx context.Context, db kv.DB) {
		for item, err := range coord.All(ctx, db, kv.RangeOptions{Prefix: []byte("topics/")}) {
			check(err)
			fmt.Printf("%s = %s\n", item.Key, item.Value)
		}
	}, "topics/orders", "8 queues", "users/ada", "admin")
	// Output:
	// topics/orders = 8 queues
	// topics/orders = 8 queues
}

func Example_watch() {
	onBoth(func(ctx context.Context, db kv.DB) {
		for batch, err := range db.Watch(ctx, kv.WatchOptions{Prefix: []byte("topics/"), Initial: true}) {
			check(err)
			for _, event := range batch.Events {
				fmt.Printf("%s = %s, deleted: %t\n", event.Item.Key, event.Item.Value, event.Deleted)
			}
			break // otherwise the loop waits for the next change
		}
	}, "topics/orders", "8 queues")
	// Output:
	// topics/orders = 8 queues, deleted: false
	// topics/orders = 8 queues, deleted: false
}

func Example_compareAndSwap() {
	onBoth(func(ctx context.Context, db kv.DB) {
		key := []byte("topics/orders")
		item, err := db.Get(ctx, key)
		check(err)
		swap, err := db.CompareAndSwap(ctx, key, item.ModRevision, []byte("16 queues"))
		check(err)
		fmt.Println(swap.Swapped) // true, unless another writer came first

		swap, err = db.CompareAndSwap(ctx, key, 0, []byte("1 queue")) // 0: only if the key does not exist
		check(err)
		fmt.Println(swap.Swapped, string(swap.Current.Value)) // false 16 queues
	}, "topics/orders", "8 queues")
	// Output:
	// true
	// false 16 queues
	// true
	// false 16 queues
}

func Example_update() {
	onBoth(func(ctx context.Context, db kv.DB) {
		from, to := []byte("pending/7"), []byte("running/7")
		check(kv.Update(ctx, db, func(tx *kv.Tx) error {
			job, err := tx.Get(from)
			if err != nil {
				return err
			}
			tx.Delete(from)
			tx.Put(to, job.Value)
			return nil
		}))
		moved, err := db.Get(ctx, to)
		fmt.Println(string(moved.Value), err)
	}, "pending/7", "job")
	// Output:
	// job <nil>
	// job <nil>
}

func Example_txn() {
	onBoth(func(ctx context.Context, db kv.DB) {
		from, to := []byte("pending/7"), []byte("running/7")
		job, err := db.Get(ctx, from)
		check(err)
		result, err := db.Txn(ctx, kv.
			If(kv.ModRevision(from).Equals(job.ModRevision), kv.Version(to).Equals(0)).
			Then(kv.Delete(from), kv.Put(to, job.Value)).
			Else(kv.Get(to)))
		check(err)
		if result.Succeeded {
			fmt.Println("moved at revision", result.Revision)
		} else if other := result.Results[0]; other.Found {
			fmt.Println("already running:", string(other.Item.Value))
		}
	}, "pending/7", "job")
	// Output:
	// moved at revision 2
	// moved at revision 2
}

func Example_lease() {
	onBoth(func(ctx context.Context, db kv.DB) {
		lease, err := db.Grant(ctx, time.Minute)
		check(err)
		_, err = db.PutWith(ctx, []byte("brokers/a"), []byte("10.0.0.7"), kv.PutOptions{Lease: lease})
		check(err)
		check(db.KeepAlive(ctx, lease)) // the minute starts again
		check(db.Revoke(ctx, lease))    // deletes brokers/a now
		_, err = db.Get(ctx, []byte("brokers/a"))
		fmt.Println(errors.Is(err, kv.ErrNotFound))
	})
	// Output:
	// true
	// true
}

func Example_pastRevision() {
	onBoth(func(ctx context.Context, db kv.DB) {
		key := []byte("topics/orders")
		deleted, err := db.Delete(ctx, key)
		check(err)
		old, err := db.GetWith(ctx, key, kv.GetOptions{Revision: deleted.Revision - 1})
		check(err)
		fmt.Println(string(old.Item.Value)) // 8 queues
	}, "topics/orders", "8 queues")
	// Output:
	// 8 queues
	// 8 queues
}

func Example_embedded() {
	dir, err := os.MkdirTemp("", "ledgerkv-example")
	check(err)
	defer os.RemoveAll(dir)
	ctx := context.Background()

	store, err := kv.Open(kv.Options{Dir: dir})
	check(err)
	defer store.Close()
	_, err = store.Put(ctx, []byte("greeting"), []byte("hello"))
	check(err)
	item, err := store.Get(ctx, []byte("greeting"))
	check(err)
	fmt.Println(string(item.Value)) // hello
	// Output: hello
}
