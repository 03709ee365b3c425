// Command workers sends emails from a job queue in an embedded store. The mail server refuses one address, and is busy
// the first time that it sees another.
//
//	go run ./examples/workers ./data
//
// A service calls Work on every replica, and the replicas share the jobs. See docs/guides/workers.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

type email struct{ To, Text string }

var emails = stream.New[email]("emails")

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: workers DIR")
	}
	if err := run(context.Background(), os.Args[1], os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, dir string, out io.Writer) (err error) {
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	store, err := kv.Open(kv.Options{Dir: dir, Logger: logger})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := store.Stream("emails").SetRetention(ctx, kv.Retention{RemoveConsumed: true}); err != nil {
		return err
	}

	// The emails have one key, so they are sent in this order. Emails with different keys are sent in parallel.
	err = kv.Update(ctx, store, func(tx *kv.Tx) error {
		for _, to := range []string{"busy@example.com", "nobody@example.com", "ann@example.com"} {
			emails.Append(tx, email{To: to, Text: "Your order has shipped"}, stream.Key("order/17"))
		}
		return nil
	})
	if err != nil {
		return err
	}

	working, stop := context.WithCancel(ctx)
	var workers sync.WaitGroup
	workers.Go(func() {
		opts := stream.WorkOptions{
			MaxAttempts: 300, StopTimeout: 20 * time.Second, Logger: logger,
		}
		// Work logs any error other than the end of its context.
		_ = emails.Work(working, store, "sender", opts, func(_ context.Context, job stream.Job[email]) error {
			return send(job, out)
		})
	})
	err = awaitIdle(ctx, store)
	stop()
	workers.Wait()
	if err != nil {
		return err
	}
	return discardDeadLetters(ctx, store, out)
}

// send stands for a call of a mail server.
func send(job stream.Job[email], out io.Writer) error {
	switch {
	case job.Value.To == "nobody@example.com":
		return fmt.Errorf("%w: no such address", stream.ErrPermanent)
	case job.Value.To == "busy@example.com" && job.Attempt == 1:
		return errors.New("the mailbox is busy")
	}
	fmt.Fprintf(out, "sent to %s in attempt %d\n", job.Value.To, job.Attempt)
	return nil
}

// awaitIdle waits until no job is left.
func awaitIdle(ctx context.Context, db kv.DB) error {
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for ; ; <-poll.C {
		for consumer, err := range stream.Consumers(ctx, db, "emails") {
			if err != nil || consumer.Lag == 0 {
				return err
			}
		}
	}
}

func discardDeadLetters(ctx context.Context, db kv.DB, out io.Writer) error {
	for dead, err := range stream.DeadLetters(ctx, db, "emails", "sender") {
		if err != nil {
			return err
		}
		fmt.Fprintln(out, "gave up:", dead.Error)
		if err := stream.Discard(ctx, db, "emails", "sender", dead.ID); err != nil {
			return err
		}
	}
	return nil
}
