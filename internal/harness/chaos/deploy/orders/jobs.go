package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

const (
	jobsName     = "jobs"
	tickInterval = 250 * time.Millisecond
	// stopTimeout is shorter than the long jobs, so that each stop interrupts them.
	stopTimeout = 500 * time.Millisecond
	shortJob    = 20 * time.Millisecond
	releasePoll = 100 * time.Millisecond

	finishedPrefix = "finished/"
	releasedPrefix = "released/"
)

// job is a message of the stream. A long one runs until the drill releases it.
type job struct {
	ID      string
	Long    bool
	Created time.Time
}

// finishedJob is what the handlers' commits have stored for an ID.
type finishedJob struct {
	Commits, Attempt int
	Created          time.Time
}

var jobStream = stream.New[job](jobsName)

// jobs has the workers and the periodic job of a replica.
type jobs struct {
	store *kv.Store

	mu sync.Mutex
	// running has the attempts of the long jobs that this replica is running.
	running map[string]int
}

func (j *jobs) work(ctx context.Context) error {
	opts := stream.WorkOptions{Timeout: time.Hour, StopTimeout: stopTimeout}
	return jobStream.Work(ctx, j.store, "orders", opts, j.handle)
}

// tick uses each tick as the ID of its job, so that a doubled tick shows as a second commit.
func (j *jobs) tick(ctx context.Context) error {
	return jobStream.Periodic(ctx, j.store, "ticks", stream.Every(tickInterval), func(tick time.Time) job {
		return job{ID: fmt.Sprint("tick-", tick.UnixMilli()), Created: tick}
	})
}

func (j *jobs) handle(ctx context.Context, attempt stream.Job[job]) error {
	var err error
	if attempt.Value.Long {
		err = j.awaitRelease(ctx, attempt)
	} else {
		err = sleep(ctx, shortJob)
	}
	if err != nil {
		return err
	}
	key := []byte(finishedPrefix + attempt.Value.ID)
	return attempt.Commit(ctx, func(tx *kv.Tx) error {
		var before finishedJob
		item, err := tx.Get(key)
		if err == nil {
			err = json.Unmarshal(item.Value, &before)
		}
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		value, err := json.Marshal(finishedJob{before.Commits + 1, attempt.Attempt, attempt.Value.Created})
		tx.Put(key, value)
		return err
	})
}

func (j *jobs) awaitRelease(ctx context.Context, attempt stream.Job[job]) error {
	id := attempt.Value.ID
	j.mu.Lock()
	j.running[id] = attempt.Attempt
	j.mu.Unlock()
	defer func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		delete(j.running, id)
	}()
	for {
		// No error of the store fails the job, so only the workers can use up an attempt.
		if _, err := j.store.Get(ctx, []byte(releasedPrefix+id)); err == nil {
			return nil
		}
		if err := sleep(ctx, releasePoll); err != nil {
			return err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

func (j *jobs) enqueue(ctx context.Context, r *http.Request) (any, error) {
	long, _ := strconv.ParseBool(r.FormValue("long")) // It is false if it is missing.
	return nil, kv.Update(ctx, j.store, func(tx *kv.Tx) error {
		jobStream.Append(tx, job{r.PathValue("id"), long, time.Now()}, stream.Key(r.FormValue("key")))
		return nil
	})
}

func (j *jobs) release(ctx context.Context, r *http.Request) (any, error) {
	return nil, kv.Update(ctx, j.store, func(tx *kv.Tx) error {
		tx.Put([]byte(releasedPrefix+r.PathValue("id")), nil)
		return nil
	})
}

func (j *jobs) listRunning(context.Context, *http.Request) (any, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.running), nil
}

func (j *jobs) listFinished(ctx context.Context, _ *http.Request) (any, error) {
	var finished map[string]json.RawMessage
	err := kv.Read(ctx, j.store, func(tx *kv.Tx) error {
		finished = map[string]json.RawMessage{}
		for item, err := range tx.Range(kv.RangeOptions{Prefix: []byte(finishedPrefix)}) {
			if err != nil {
				return err
			}
			finished[strings.TrimPrefix(string(item.Key), finishedPrefix)] = item.Value
		}
		return nil
	})
	return finished, err
}

// instances returns how many instances the consumer has, including dead ones whose TTL has not passed.
func (j *jobs) instances(ctx context.Context, _ *http.Request) (any, error) {
	for consumer, err := range stream.Consumers(ctx, j.store, jobsName) {
		if err != nil || consumer.Workers {
			return consumer.Instances, err
		}
	}
	return 0, nil
}
