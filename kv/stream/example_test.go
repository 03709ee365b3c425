package stream_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// This file has the code of docs/guides/streams.md.

// exampleStore opens a store in a temporary directory, and appends messages to the stream "orders".
// done cancels ctx and removes the directory.
func exampleStore(orders ...string) (ctx context.Context, db kv.DB, done func()) {
	dir, err := os.MkdirTemp("", "ledgerkv")
	check(err)
	store, err := kv.Open(kv.Options{Dir: dir, Logger: quiet})
	check(err)
	ctx, cancel := context.WithCancel(context.Background())
	for _, order := range orders {
		_, err := store.Stream("orders").Append(ctx, []byte(order))
		check(err)
	}
	return ctx, store, func() {
		cancel()
		check(errors.Join(store.Close(), os.RemoveAll(dir)))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// show prints the first n messages of a stream, as they arrive.
func show(ctx context.Context, db kv.DB, name string, n uint64) {
	for msg, err := range db.Stream(name).Follow(ctx, 0) {
		check(err)
		if fmt.Printf("%s: %s\n", name, msg.Body); msg.Offset+1 == n {
			return
		}
	}
}

func Example_append() {
	ctx, db, done := exampleStore()
	defer done()

	err := kv.Update(ctx, db, func(tx *kv.Tx) error {
		tx.Put([]byte("order/17"), []byte("placed"))
		tx.Append("orders", []byte("17 placed")) // both, or neither
		return nil
	})
	check(err)

	orders := db.Stream("orders")
	offset, err := orders.AppendMessage(ctx, kv.Message{
		Key: []byte("17"), Headers: []kv.Header{{Name: "trace", Value: "4bf9"}}, Body: []byte("17 paid"),
	})
	check(err)

	result, err := db.Txn(ctx, kv.If(kv.NextOffset("orders").Equals(offset+1)).
		Then(kv.Append("orders", []byte("17 shipped"))))
	fmt.Println(result.Succeeded, err)

	for msg, err := range orders.Follow(ctx, 0) { // waits for new messages at the end
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%d: %s\n", msg.Offset, msg.Body)
		if string(msg.Body) == "17 shipped" {
			break
		}
	}

	err = orders.SetRetention(ctx, kv.Retention{KeepFor: 7 * 24 * time.Hour, KeepBytes: 10 << 30})
	check(err)
	// Output:
	// true <nil>
	// 0: 17 placed
	// 1: 17 paid
	// 2: 17 shipped
}

func bill(tx *kv.Tx, msg stream.Message) error {
	cents, err := strconv.ParseInt(string(msg.Body), 10, 64)
	if err != nil {
		return err
	}
	tx.Add([]byte("revenue"), cents)
	tx.Append("invoices", fmt.Appendf(nil, "%d cents for order %d", cents, msg.Offset))
	return nil
}

func ExampleConsume() {
	ctx, db, done := exampleStore("250", "120")
	defer done()

	go stream.Consume(ctx, db, "orders", "billing", bill) // on every replica of your service

	show(ctx, db, "invoices", 2)
	// Output:
	// invoices: 250 cents for order 0
	// invoices: 120 cents for order 1
}

type Click struct{ Link string }

var clicks = stream.New[Click]("clicks")

func countClicks(ctx context.Context, db kv.DB) error {
	if err := db.Stream("clicks").SetRetention(ctx, kv.Retention{RemoveConsumed: true}); err != nil {
		return err
	}
	return stream.Consume(ctx, db, "clicks", "counter", func(tx *kv.Tx, msg stream.Message) error {
		click, err := clicks.Decode(msg)
		if err != nil {
			return err
		}
		tx.Add([]byte("clicks/"+click.Link), 1)
		return nil
	})
}

func ExampleTyped_Decode() {
	ctx, db, done := exampleStore()
	defer done()
	check(kv.Update(ctx, db, func(tx *kv.Tx) error {
		clicks.Append(tx, Click{Link: "home"})
		return nil
	}))

	go countClicks(ctx, db)

	for batch, err := range db.Watch(ctx, kv.WatchOptions{Prefix: []byte("clicks/"), Revision: 1}) {
		check(err)
		if len(batch.Events) > 0 {
			fmt.Printf("%s = %s\n", batch.Events[0].Item.Key, batch.Events[0].Item.Value)
			break
		}
	}
	// Output: clicks/home = 1
}

func ExampleConsumeBatches() {
	ctx, db, done := exampleStore("250", "120", "990")
	defer done()

	go stream.ConsumeBatches(ctx, db, "orders", "reports", stream.Options{MaxBatch: 100},
		func(tx *kv.Tx, batch []stream.Message) error {
			tx.Append("reports", fmt.Appendf(nil, "%d new orders", len(batch)))
			return nil
		})

	show(ctx, db, "reports", 1)
	// Output: reports: 3 new orders
}

func ExampleDeadLetter() {
	ctx, db, done := exampleStore("a lot", "120")
	defer done()

	opts := stream.Options{MaxAttempts: 2, OnFailure: stream.DeadLetter("rejected")}
	go stream.ConsumeWith(ctx, db, "orders", "billing", opts, bill)

	show(ctx, db, "rejected", 1)
	show(ctx, db, "invoices", 1)
	// Output:
	// rejected: a lot
	// invoices: 120 cents for order 1
}

func ExampleConsumeWith() {
	ctx, db, done := exampleStore("a lot", "120")
	defer done()

	// This consumer prefers losing messages to stopping.
	go stream.ConsumeWith(ctx, db, "orders", "estimate", stream.Options{
		MaxAttempts: 1,
		OnFailure:   stream.Skip,
		OnGap:       func(*kv.Tx, *stream.GapError) error { return nil },
		Logger:      quiet,
	}, bill)

	show(ctx, db, "invoices", 1)
	// Output: invoices: 120 cents for order 1
}

func ExampleConsumers() {
	ctx, db, done := exampleStore("250", "120", "990")
	defer done()
	check(stream.ResetConsumer(ctx, db, "orders", "billing", 1))

	for c, err := range stream.Consumers(ctx, db, "orders") { // "" for all streams
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: offset %d, lag %d, error %q\n", c.Name, c.Offset, c.Lag, c.Error)
	}
	// Output: billing: offset 1, lag 2, error ""
}

func ExampleMoveConsumer() {
	ctx, db, done := exampleStore("250", "120")
	defer done()
	check(stream.ResetConsumer(ctx, db, "orders", "billing", 0)) // creates the consumer

	offset, err := db.Stream("orders").OffsetAt(ctx, time.Now().Add(-time.Hour))
	if err == nil {
		err = stream.MoveConsumer(ctx, db, "orders", "billing", offset) // handle the last hour again
	}
	fmt.Println(offset, err)
	// Output: 0 <nil>
}

func ExampleDeleteConsumer() {
	ctx, db, done := exampleStore()
	defer done()
	check(stream.ResetConsumer(ctx, db, "orders", "billing", 0))

	fmt.Println(stream.DeleteConsumer(ctx, db, "orders", "billing"))
	fmt.Println(stream.DeleteConsumer(ctx, db, "orders", "billing"))
	// Output:
	// <nil>
	// stream "orders", consumer "billing": the consumer does not exist
}
