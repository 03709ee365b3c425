// Worker is an instance of TestWorkersShareAConsumer. This file alone is built with a released library, and the
// whole package with this one.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var (
	endpoint    = flag.String("endpoint", "", "the address of a node")
	instance    = flag.String("instance", "", "the name of this instance")
	maxAttempts = flag.Int("max-attempts", 0, "the attempts of a job")
	consume     = flag.Bool("consume", false, "run Consume instead of Work, and fail for a job of the kind rejected")
)

type task struct {
	ID, Kind string
	// Due is the earliest time of a job of the kind "delayed", in nanoseconds since 1970.
	Due int64
	// Gate is the key for which a job of the kind "held" waits.
	Gate string
}

// newResults has the errors that the released library lacks, by kind of job.
var newResults map[string]error

func main() {
	flag.Parse()
	db, err := client.Open(client.Options{Endpoints: []string{*endpoint}})
	if err != nil {
		log.Fatal(err)
	}
	if *consume {
		log.Fatal(stream.Consume(context.Background(), db, "tasks", "shared", func(tx *kv.Tx, msg stream.Message) error {
			t, err := stream.New[task]("tasks").Decode(msg)
			if err != nil {
				return err
			}
			return errors.Join(noteKey(context.Background(), db, t, msg.IdempotencyKey()), newResults[t.Kind])
		}))
	}
	opts := stream.WorkOptions{
		Instance: *instance, Concurrency: 4, MaxAttempts: *maxAttempts, Timeout: time.Hour, TTL: 2 * time.Second,
		Backoff: func(int) time.Duration { return 50 * time.Millisecond },
	}
	log.Fatal(stream.New[task]("tasks").Work(context.Background(), db, "shared", opts,
		func(ctx context.Context, job stream.Job[task]) error {
			if err := noteKey(ctx, db, job.Value, job.IdempotencyKey()); err != nil {
				return err
			}
			if err := perform(ctx, db, job); err != nil {
				return err
			}
			return job.Commit(ctx, func(tx *kv.Tx) error { return record(tx, job) })
		}))
}

func perform(ctx context.Context, db kv.DB, job stream.Job[task]) error {
	t := job.Value
	switch t.Kind {
	case "flaky":
		if job.Attempt < 3 {
			return errors.New("not yet")
		}
	case "delayed":
		if early := time.Until(time.Unix(0, t.Due)); early > 0 {
			return note(ctx, db, "early/"+t.ID)
		}
	case "held":
		fmt.Println("holding", t.Gate)
		for ctx.Err() == nil {
			if _, err := db.Get(ctx, []byte(t.Gate)); err == nil {
				return nil
			}
			time.Sleep(50 * time.Millisecond)
		}
		return ctx.Err()
	case "snoozed", "rejected":
		return performNew(ctx, db, t)
	}
	time.Sleep(10 * time.Millisecond) // One instance must not be enough for all jobs.
	return nil
}

// performNew snoozes a job once, or rejects it every time. A released instance doesn't know these kinds.
func performNew(ctx context.Context, db kv.DB, t task) error {
	result := newResults[t.Kind]
	if result == nil {
		return errors.New("unknown kind")
	}
	key := t.Kind + "/" + t.ID
	if _, err := db.Get(ctx, []byte(key)); err == nil && t.Kind == "snoozed" {
		return nil
	}
	if err := note(ctx, db, key); err != nil {
		return err
	}
	return result
}

func noteKey(ctx context.Context, db kv.DB, t task, key string) error {
	_, err := db.Put(ctx, []byte("keys/"+t.ID+"/"+key), nil)
	return err
}

func note(ctx context.Context, db kv.DB, key string) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		tx.Add([]byte(key), 1)
		return nil
	})
}

// record counts a commit for the job and the instance, and appends the job to the list of its key.
func record(tx *kv.Tx, job stream.Job[task]) error {
	tx.Add([]byte("commits/"+job.Value.ID), 1)
	tx.Add([]byte("by/"+*instance), 1)
	if len(job.Message.Key) == 0 {
		return nil
	}
	key := append([]byte("order/"), job.Message.Key...)
	list, err := tx.Get(key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	tx.Put(key, fmt.Appendf(nil, "%s%s ", list.Value, job.Value.ID))
	return nil
}
