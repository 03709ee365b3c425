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

func sendEmails(ctx context.Context, db kv.DB) error {
	if err := db.Stream("emails").SetRetention(ctx, kv.Retention{RemoveConsumed: true}); err != nil {
		return err
	}
	opts := stream.WorkOptions{MaxAttempts: 300, StopTimeout: 20 * time.Second}
	return emails.Work(ctx, db, "sender", opts, func(ctx context.Context, job stream.Job[Email]) error {
		return send(ctx, job.IdempotencyKey(), job.Value)
	})
}

// send stands for a call of a mail server.
var send func(ctx context.Context, idempotencyKey string, e Email) error

func ExampleTyped_Work() {
	ctx, db, done := exampleStore()
	defer done()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	send = func(_ context.Context, _ string, email Email) error {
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
	fmt.Println(sendEmails(ctx, db))
	// Output:
	// ann Thank you
	// context canceled
}

func sendReports(ctx context.Context, db kv.DB, nightly stream.Schedule, zone *time.Location) error {
	return emails.Periodic(ctx, db, "report", nightly, func(tick time.Time) Email {
		return Email{To: "ann", Text: "Report of " + tick.In(zone).Format(time.DateOnly)}
	})
}

func ExampleTyped_Periodic() {
	ctx, db, done := exampleStore()
	defer done()
	ctx, stop := context.WithTimeout(ctx, 100*time.Millisecond)
	defer stop()
	fmt.Println(sendReports(ctx, db, stream.Every(24*time.Hour), time.UTC))
	// Output: context deadline exceeded
}

var syncs = stream.New[string]("syncs")

var syncUser = func(context.Context, string) error { return nil }

func requestSync(tx *kv.Tx, user string) error {
	key := []byte("sync-requested/" + user)
	if _, err := tx.Get(key); !errors.Is(err, kv.ErrNotFound) {
		return err // nil if a job is waiting
	}
	tx.Put(key, nil)
	syncs.Append(tx, user, stream.Key(user)) // one job at a time for each user
	return nil
}

func handleSync(ctx context.Context, db kv.DB, job stream.Job[string]) error {
	if _, err := db.Delete(ctx, []byte("sync-requested/"+job.Value)); err != nil {
		return stream.Snooze(time.Second) // a dead letter would leave the key behind
	}
	return syncUser(ctx, job.Value) // reads the user's present state
}

// A key in the store keeps a second job from being appended while the first has yet to start.
func Example_uniqueJobs() {
	ctx, db, done := exampleStore()
	defer done()
	trigger := func() {
		check(kv.Update(ctx, db, func(tx *kv.Tx) error { return requestSync(tx, "ann") }))
		info, err := db.Stream("syncs").Info(ctx)
		check(err)
		fmt.Println("jobs appended:", info.Next)
	}
	trigger()
	trigger()
	check(handleSync(ctx, db, stream.NewTestJob(db, "ann")))
	trigger()
	// Output:
	// jobs appended: 1
	// jobs appended: 1
	// jobs appended: 2
}

func ExampleJobs() {
	ctx, db, done := exampleStore()
	defer done()
	check(kv.Update(ctx, db, func(tx *kv.Tx) error {
		emails.Append(tx, Email{To: "ann"})
		return nil
	}))
	working, stop := context.WithCancel(ctx)
	defer stop()
	_ = emails.Work(working, db, "sender", stream.WorkOptions{Logger: quiet},
		func(context.Context, stream.Job[Email]) error {
			stop()
			return errors.New("mailbox full")
		})

	for job, err := range stream.Jobs(ctx, db, "emails", "sender", stream.JobRetrying) {
		check(err)
		fmt.Println(job.Message.Offset, job.Attempts, job.Error)
		check(stream.Cancel(ctx, db, "emails", "sender", job.Message.Offset))
	}
	// Output: 0 1 mailbox full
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
