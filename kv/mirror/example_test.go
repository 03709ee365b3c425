package mirror_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
)

// openStore opens a temporary store with the given keys and values.
func openStore(pairs ...string) (db kv.DB, cleanUp func()) {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	store, err := kv.Open(kv.Options{Dir: dir})
	for ; err == nil && len(pairs) > 0; pairs = pairs[2:] {
		_, err = store.Put(context.Background(), []byte(pairs[0]), []byte(pairs[1]))
	}
	if err != nil {
		log.Fatal(err)
	}
	return store, func() {
		store.Close()
		os.RemoveAll(dir)
	}
}

func Example() {
	ctx := context.Background()
	db, cleanUp := openStore("routes/orders", "host-a")
	defer cleanUp()

	routes := mirror.New(ctx, db, mirror.Options{Prefix: []byte("routes/")})
	defer routes.Close()
	value, err := routes.Get(ctx, "routes/orders") // blocks only until the keys are loaded
	fmt.Println(string(value), err, routes.Revision())

	revision, err := db.Put(ctx, []byte("routes/billing"), []byte("host-b"))
	if err != nil {
		log.Fatal(err)
	}
	snapshot, err := routes.Wait(ctx, revision)
	if err != nil {
		log.Fatal(err)
	}
	for entry, err := range snapshot.All() {
		fmt.Println(entry.Key, string(entry.Value), err)
	}
	// Output:
	// host-a <nil> 1
	// routes/billing host-b <nil>
	// routes/orders host-a <nil>
}

func Example_shutdown() {
	ctx, sigterm := context.WithCancel(context.Background())
	db, cleanUp := openStore("routes/orders", "host-a")
	defer cleanUp()

	routes := mirror.New(context.WithoutCancel(ctx), db, mirror.Options{Prefix: []byte("routes/")})
	defer routes.Close() // after the last request has been served

	sigterm()
	value, err := routes.Get(context.Background(), "routes/orders")
	fmt.Println(string(value), err)
	// Output: host-a <nil>
}

func ExampleNewTyped() {
	ctx := context.Background()
	db, cleanUp := openStore("limits/ann", "10", "limits/bob", "many", "limits/eve", "30")
	defer cleanUp()

	limits := mirror.NewTyped(ctx, db, mirror.Options{Prefix: []byte("limits/")}, mirror.Codec[string, int]{
		EncodeKey: func(user string) ([]byte, error) { return []byte("limits/" + user), nil },
		Decode: func(item kv.Item) (string, int, error) {
			limit, err := strconv.Atoi(string(item.Value))
			return strings.TrimPrefix(string(item.Key), "limits/"), limit, err
		},
	})
	defer limits.Close()
	snapshot, err := limits.Snapshot(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(snapshot.Len(), "limits at revision", snapshot.Revision())
	fmt.Println(snapshot.Get("ann"))
	for entry, err := range snapshot.From("b") {
		fmt.Println(entry.Key, entry.Value, err)
	}
	// Output:
	// 3 limits at revision 3
	// 10 <nil>
	// bob 0 mirror: decoding key "limits/bob": strconv.Atoi: parsing "many": invalid syntax
	// eve 30 <nil>
}

func ExampleMirror_Stale() {
	ctx := context.Background()
	db, cleanUp := openStore()
	defer cleanUp()

	all := mirror.New(ctx, db, mirror.Options{})
	if _, err := all.Sync(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(all.Stale())
	all.Close()
	fmt.Println(all.Stale())
	// Output:
	// <nil>
	// mirror: stale: stopped: closed
}

func ExampleMirror_Updates() {
	ctx := context.Background()
	db, cleanUp := openStore("routes/orders", "host-a")
	defer cleanUp()

	routes := mirror.New(ctx, db, mirror.Options{Prefix: []byte("routes/")})
	defer routes.Close()
	apply := func(key string, before, after *mirror.Entry[string, []byte]) {
		fmt.Println(key, "added:", before == nil, "deleted:", after == nil)
		if after == nil {
			routes.Close()
		} else if _, err := db.Delete(ctx, []byte(key)); err != nil {
			log.Fatal(err)
		}
	}
	for update, err := range routes.Updates(ctx) {
		if err != nil {
			break // ctx has ended, or the mirror has stopped
		}
		for _, change := range update.Changes {
			apply(change.Key, change.Old, change.New) // Old is nil for a new key, and New for a deleted one
		}
	}
	// Output:
	// routes/orders added: true deleted: false
	// routes/orders added: false deleted: true
}

// A watch can begin with the current values, without a mirror.
func Example_initialWatch() {
	ctx := context.Background()
	db, cleanUp := openStore("routes/orders", "host-a", "routes/billing", "host-b")
	defer cleanUp()

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	apply := func(revision kv.Revision, events []kv.Event) {
		for _, event := range events {
			fmt.Println(revision, string(event.Item.Key), string(event.Item.Value))
		}
		stop()
	}
	for batch, err := range db.Watch(ctx, kv.WatchOptions{Prefix: []byte("routes/"), Initial: true}) {
		if err != nil {
			break
		}
		apply(batch.Revision, batch.Events)
	}
	// Output:
	// 2 routes/billing host-b
	// 2 routes/orders host-a
}

// Each pass holds its expiry date. The mirror hides it from then on, even while the store is unreachable.
func ExampleCodec_deadlines() {
	ctx := context.Background()
	db, cleanUp := openStore("passes/ann", "2200-01-01", "passes/bob", "2000-01-01")
	defer cleanUp()

	passes := mirror.NewTyped(ctx, db, mirror.Options{Prefix: []byte("passes/")}, mirror.Codec[string, string]{
		EncodeKey: func(key string) ([]byte, error) { return []byte(key), nil },
		Decode:    func(item kv.Item) (string, string, error) { return string(item.Key), string(item.Value), nil },
		Deadlines: func(_ context.Context, items []kv.Item) (deadlines []time.Time, _ error) {
			for _, item := range items {
				expiry, err := time.Parse(time.DateOnly, string(item.Value))
				if err != nil {
					expiry = time.Unix(1, 0) // an unreadable pass has expired
				}
				deadlines = append(deadlines, expiry)
			}
			return deadlines, nil
		},
	})
	defer passes.Close()
	snapshot, err := passes.Snapshot(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for entry, err := range snapshot.All() {
		fmt.Println(entry.Key, entry.Value, err)
	}
	// Output: passes/ann 2200-01-01 <nil>
}
