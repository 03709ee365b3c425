package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// open opens a store in a temporary directory. done cancels ctx and removes the directory.
func open() (ctx context.Context, store *kv.Store, done func()) {
	dir, err := os.MkdirTemp("", "ledgerkv")
	check(err)
	store, err = kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	check(err)
	ctx, cancel := context.WithCancel(context.Background())
	return ctx, store, func() {
		cancel()
		check(store.Close())
		check(os.RemoveAll(dir))
	}
}

func invoiceFor(order []byte) []byte { return fmt.Appendf(nil, "invoice for %s", order) }

func Example_stream() {
	ctx, store, done := open()
	defer done()
	order := []byte("3 apples")

	err := kv.Update(ctx, store, func(tx *kv.Tx) error {
		tx.Put([]byte("order/17"), order)
		tx.Append("orders", order) // both, or neither
		return nil
	})
	go stream.Consume(ctx, store, "orders", "billing", func(tx *kv.Tx, msg stream.Message) error {
		tx.Append("invoices", invoiceFor(msg.Body)) // exactly once, even across a failover
		return nil
	})

	check(err)
	for msg, err := range store.Stream("invoices").Follow(ctx, 0) {
		fmt.Println(string(msg.Body), err)
		break
	}
	// Output: invoice for 3 apples <nil>
}

// Example_log is only compiled, because its loop never ends.
func Example_log() {
	ctx := context.Background()
	store, err := kv.Open(kv.Options{Dir: "data", Groups: []kv.GroupOptions{kv.LogGroup(2, "events")}})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	events := store.CommitLog("events")
	at, err := events.Append(ctx, []byte("created")) // returns when a majority has flushed it
	if err != nil {
		log.Fatal(err)
	}
	for record, err := range events.Records(ctx, kv.FollowOptions{From: at.Index}) {
		fmt.Println(string(record.Body), err) // then waits for the next entry
	}
}

// Example_replicated needs other hosts, so it is only compiled.
func Example_replicated() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	store, err := kv.Open(kv.Options{
		Dir:    "data",
		Listen: ":7412",
		Seeds:  []string{"orders.internal:7412"}, // one DNS name for all replicas
		Voters: 3,                                // further replicas are spares
		Secret: os.Getenv("ORDERS_SECRET"),       // from: openssl rand -base64 32
		Archive: kv.ArchiveOptions{
			Storage:        archive.Dir("/mnt/backups/orders"), // shared by all replicas, and outlives them
			Keep:           7 * 24 * time.Hour,
			RestoreIfEmpty: true, // if all replicas start with empty disks
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	<-ctx.Done() // serve until here
	// Close hands this replica's vote to a spare, and takes a last backup.
	if err := store.Close(); err != nil {
		log.Fatal(err) // the latest writes may be only on this disk
	}
}
