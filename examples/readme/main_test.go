package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type Order struct{ Quantity int }

var orders = table.New[string, Order]("orders")
var placed = stream.New[string]("placed") // the IDs of the orders to bill
var invoices = table.New[string, int]("invoices")

func place(ctx context.Context, db kv.DB, id string, order Order) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error { // runs again on a conflict, commits at most once
		orders.Put(tx, id, order)
		placed.Append(tx, id) // the row and its job, or neither
		return nil
	})
}

func bill(ctx context.Context, job stream.Job[string]) error {
	log.Print("billing order ", job.Value)
	return job.Commit(ctx, func(tx *kv.Tx) error { // also acknowledges the job
		order, err := orders.Get(tx, job.Value)
		if err != nil {
			return err
		}
		invoices.Put(tx, job.Value, 5*order.Quantity)
		return nil
	})
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func Example() {
	dir := must(os.MkdirTemp("", "ledgerkv"))
	defer os.RemoveAll(dir)
	defer os.Chdir(must(os.Getwd()))
	check(os.Chdir(dir))
	main()
	// Output:
	// red
	// fruit/apple is red
	// fruit/pear is green
	// fruit/pear changed
	// harvested
}

func Example_job() {
	dir, err := os.MkdirTemp("", "ledgerkv")
	check(err)
	defer os.RemoveAll(dir)
	store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	check(err)
	defer store.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	check(place(ctx, store, "18", Order{Quantity: 3}))
	_ = placed.Work(ctx, store, "billing", stream.WorkOptions{}, func(ctx context.Context, job stream.Job[string]) error {
		defer stop() // after the first job
		return bill(ctx, job)
	})
	fmt.Println(invoices.On(store).Get(context.Background(), "18"))
	// Output: 15 <nil>
}

// Example_replicated needs other processes, so it is only compiled.
func Example_replicated() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	store, err := kv.Open(kv.Options{
		Dir:     os.Getenv("DIR"),
		Listen:  os.Getenv("LISTEN"),
		Seeds:   strings.Split(os.Getenv("SEEDS"), ","), // the nodes' addresses, or one DNS name for all
		Voters:  3,                                      // further nodes are spares
		Secret:  os.Getenv("SECRET"),
		Archive: kv.ArchiveOptions{Storage: archive.Dir("backups"), Keep: 7 * 24 * time.Hour, RestoreIfEmpty: true},
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := place(ctx, store, os.Getenv("ORDER"), Order{Quantity: 3}); err != nil {
		log.Print(err)
	}
	log.Print(placed.Work(ctx, store, "billing", stream.WorkOptions{}, bill)) // until SIGTERM
	// Close hands this node's vote to a spare, and takes a last backup.
	if err := store.Close(); err != nil {
		log.Fatal(err) // the latest writes may be only on this disk
	}
}
