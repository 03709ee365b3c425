package stream_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// This file has the code of docs/guides/workers.md.

type Email struct{ To, Text string }

var emails = stream.New[Email]("emails")

func ExampleTyped_Work() {
	ctx, db, done := exampleStore()
	defer done()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	send := func(_ context.Context, email Email) error {
		fmt.Println(email.To, email.Text)
		stop()
		return nil
	}

	err := kv.Update(ctx, db, func(tx *kv.Tx) error {
		tx.Put([]byte("order/17"), []byte("placed"))
		emails.Append(tx, Email{To: "ann", Text: "Thank you"}, stream.Key("ann"))
		emails.Append(tx, Email{To: "ann", Text: "How was it?"}, stream.After(24*time.Hour))
		return nil
	})
	check(err)
	err = emails.Work(ctx, db, "sender", stream.WorkOptions{Concurrency: 32},
		func(ctx context.Context, job stream.Job[Email]) error { return send(ctx, job.Value) })
	fmt.Println(err)
	// Output:
	// ann Thank you
	// context canceled
}

func ExampleDeadLetters() {
	ctx, db, done := exampleStore()
	defer done()
	check(kv.Update(ctx, db, func(tx *kv.Tx) error {
		emails.Append(tx, Email{To: "ann"})
		return nil
	}))
	workOnce := func(handle func(context.Context, stream.Job[Email]) error) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		_ = emails.Work(ctx, db, "sender", stream.WorkOptions{MaxAttempts: 1, Logger: quiet},
			func(ctx context.Context, job stream.Job[Email]) error {
				stop()
				return handle(ctx, job)
			})
	}
	workOnce(func(context.Context, stream.Job[Email]) error { return errors.New("mailbox full") })
	for c, err := range stream.Consumers(ctx, db, "emails") {
		check(err)
		if c.Workers { // only workers have these numbers
			fmt.Println("delayed:", c.Delayed, "retrying:", c.Retrying, "dead:", c.Dead)
		}
	}

	for dead, err := range stream.DeadLetters(ctx, db, "emails", "sender") {
		check(err)
		fmt.Println(dead.Message.Offset, dead.Attempts, dead.Error)
		check(stream.Resend(ctx, db, "emails", "sender", dead.ID))
	}

	workOnce(func(ctx context.Context, job stream.Job[Email]) error {
		return job.Commit(ctx, func(tx *kv.Tx) error {
			tx.Add([]byte("sent/"+job.Value.To), 1)
			return nil
		})
	})
	sent, err := db.Get(ctx, []byte("sent/ann"))
	check(err)
	fmt.Printf("sent: %s\n", sent.Value)
	// Output:
	// delayed: 0 retrying: 0 dead: 1
	// 0 1 mailbox full
	// sent: 1
}
