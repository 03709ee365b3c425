package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// A replica runs rounds of one operation of each kind. What a round writes depends only on the replica's and the
// round's numbers, so the numbers of completed rounds determine all data.
const (
	operationsPerRound = 4
	operationTimeout   = time.Minute

	liveDocuments     = 40 // of each replica
	documentsPerRound = 4
	documentBytes     = 8 << 10
	tags              = 7
	liveTasks         = 10
	queued            = "queued"

	jobStream = "jobs"
	// The workers count the jobs, and add up their values.
	jobCountKey = "done/count"
	jobSumKey   = "done/sum"
)

type document struct {
	Serial, Tag int64
	Body        []byte
}

type task struct{ State string }

var (
	documents         = table.New[int64, document]("documents")
	documentsBySerial = table.UniqueIndex(documents, "serial", func(d document) int64 { return d.Serial })
	documentsByTag    = table.Index(documents, "tag", func(d document) int64 { return d.Tag })

	tasks        = table.New[int64, task]("tasks")
	tasksByState = table.Index(tasks, "state", func(t task) string { return t.State })

	sessions = table.New[int64, int64]("sessions")
	jobs     = stream.New[int64](jobStream)
)

// serial combines a replica's number with a count of its own.
func serial(replica int, n int64) int64 { return int64(replica)<<40 | n }

// documentKey returns the key of a replica's nth document. Even documents overwrite an older one, and odd documents
// have a key that was never used.
func documentKey(replica int, n int64) int64 {
	if n%2 == 0 {
		n %= liveDocuments
	}
	return serial(replica, n)
}

// newDocument returns a replica's nth document, which can't be compressed.
func newDocument(replica int, n int64) document {
	d := document{Serial: serial(replica, n), Tag: n % tags, Body: make([]byte, documentBytes)}
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(d.Serial))
	_, _ = rand.NewChaCha8(seed).Read(d.Body) // It never fails.
	return d
}

// sessionTTL is short enough for the number of sessions to level off early in the run.
func (p plan) sessionTTL() time.Duration { return min(max(p.Duration/20, time.Second), 20*time.Second) }

// prepare writes the initial data.
func (r *replica) prepare(ctx context.Context) error {
	if err := table.Prepare(ctx, r.store, documents, tasks, sessions); err != nil {
		return err
	}
	for first := int64(0); first < liveDocuments; first += documentsPerRound {
		if err := r.putDocuments(ctx, first); err != nil {
			return err
		}
	}
	if r.Number > 0 {
		return nil
	}
	if err := r.store.Stream(jobStream).SetRetention(ctx, kv.Retention{RemoveConsumed: true}); err != nil {
		return err
	}
	return kv.Update(ctx, r.store, func(tx *kv.Tx) error {
		for key := range int64(liveTasks) {
			tasks.Put(tx, key, task{State: queued})
		}
		return nil
	})
}

// runLoad runs whole rounds on a fixed schedule, until stopLoad is closed.
func (r *replica) runLoad(ctx context.Context) error {
	operations := [operationsPerRound]struct {
		name string
		run  func(ctx context.Context, round int64) error
	}{
		{"replacing documents", r.replaceDocuments},
		{"taking a task", r.takeTask},
		{"putting a session", r.putSession},
		{"adding a job", r.addJob},
	}
	gap := time.Duration(replicas * float64(time.Second) / r.Rate)
	due := time.Now().Add(gap * time.Duration(r.Number) / replicas)
	for round := int64(0); ; round++ {
		for _, op := range operations {
			select {
			case <-time.After(time.Until(due)):
			case <-ctx.Done():
				return context.Cause(ctx)
			}
			due = due.Add(gap)
			limited, cancel := context.WithTimeout(ctx, operationTimeout)
			err := op.run(limited, round)
			cancel()
			if err != nil {
				return fmt.Errorf("%s in round %d: %w", op.name, round, err)
			}
			r.operations.Add(1)
		}
		select {
		case <-r.stopLoad:
			return nil
		default:
		}
	}
}

// replaceDocuments replaces the replica's oldest documents, and finds a new one through an index.
func (r *replica) replaceDocuments(ctx context.Context, round int64) error {
	first := liveDocuments + round*documentsPerRound
	if err := r.putDocuments(ctx, first); err != nil {
		return err
	}
	row, err := documentsBySerial.Where(serial(r.Number, first)).First(ctx, r.store)
	if want := documentKey(r.Number, first); err == nil && row.Key != want {
		return fmt.Errorf("expected the key %d in the index, found %d", want, row.Key)
	}
	return err
}

func (r *replica) putDocuments(ctx context.Context, first int64) error {
	return kv.Update(ctx, r.store, func(tx *kv.Tx) error {
		for n := first; n < first+documentsPerRound; n++ {
			if n%2 == 1 && n >= liveDocuments {
				documents.Delete(tx, documentKey(r.Number, n-liveDocuments))
			}
			documents.Put(tx, documentKey(r.Number, n), newDocument(r.Number, n))
		}
		return nil
	})
}

// takeTask removes the oldest task of the queue that all replicas share, and adds one at its end.
func (r *replica) takeTask(ctx context.Context, _ int64) error {
	return kv.Update(ctx, r.store, func(tx *kv.Tx) error {
		oldest, err := tasksByState.Where(queued).FirstIn(tx)
		if err != nil {
			return err
		}
		tasks.Delete(tx, oldest.Key)
		return tasks.Create(tx, oldest.Key+liveTasks, task{State: queued})
	})
}

// putSession puts a row with a TTL, and reads it back.
func (r *replica) putSession(ctx context.Context, round int64) error {
	key := serial(r.Number, round)
	began := time.Now()
	if err := sessions.On(r.store).PutWith(ctx, key, round, table.PutOptions{TTL: r.sessionTTL()}); err != nil {
		return err
	}
	stored, err := r.storedSessions(ctx)
	if err != nil {
		return err
	}
	found, err := sessions.On(r.store).Get(ctx, key)
	missing := stored == 0 || errors.Is(err, kv.ErrNotFound)
	switch {
	case missing && time.Since(began) >= r.sessionTTL():
		return nil // The machine has stalled, and the row has rightly expired.
	case err == nil && (missing || found != round):
		return fmt.Errorf("expected the value %d and a key with a lease, found %d and %d such keys",
			round, found, stored)
	}
	return err
}

// addJob adds a job with a new key. Every other job is delayed.
func (r *replica) addJob(ctx context.Context, round int64) error {
	delay := time.Duration(round%2) * r.sessionTTL() / 4
	return kv.Update(ctx, r.store, func(tx *kv.Tx) error {
		jobs.Append(tx, round, stream.Key(fmt.Sprint(serial(r.Number, round))), stream.After(delay))
		return nil
	})
}

// work handles jobs until ctx is done.
func (r *replica) work(ctx context.Context) error {
	var opts stream.WorkOptions
	return jobs.Work(ctx, r.store, "soak", opts, func(ctx context.Context, job stream.Job[int64]) error {
		return job.Commit(ctx, func(tx *kv.Tx) error {
			tx.Add([]byte(jobCountKey), 1)
			tx.Add([]byte(jobSumKey), job.Value)
			return nil
		})
	})
}
