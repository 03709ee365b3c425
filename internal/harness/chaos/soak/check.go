package main

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// settleTimeout is how long the last jobs may take to run, and the last sessions to expire.
const settleTimeout = 2 * time.Minute

// check compares this replica's data with what the completed rounds of all replicas have written.
func (r *replica) check(ctx context.Context, rounds [replicas]int64) error {
	var all, sum int64
	for _, n := range rounds {
		all += n
		sum += n * (n - 1) / 2
	}
	if err := errors.Join(r.checkDocuments(ctx, rounds), r.checkTasks(ctx, all)); err != nil {
		return err
	}
	deadline := time.After(settleTimeout)
	for {
		err := errors.Join(r.checkCounter(ctx, jobCountKey, all), r.checkCounter(ctx, jobSumKey, sum),
			r.checkSessions(ctx))
		if err == nil {
			return nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-deadline:
			return fmt.Errorf("%v after the load: %w", settleTimeout, err)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (r *replica) checkDocuments(ctx context.Context, rounds [replicas]int64) error {
	missing := map[int64]document{}
	for replica, completed := range rounds {
		for i := range int64(liveDocuments) {
			n := completed*documentsPerRound + i
			missing[documentKey(replica, n)] = newDocument(replica, n)
		}
	}
	for row, err := range documents.Query().Rows(ctx, r.store) {
		if err != nil {
			return err
		}
		if !reflect.DeepEqual(row.Value, missing[row.Key]) {
			return fmt.Errorf("the document with the key %d and the serial %d is wrong, or should be deleted",
				row.Key, row.Value.Serial)
		}
		delete(missing, row.Key)
	}
	if len(missing) > 0 {
		return fmt.Errorf("%d documents are missing", len(missing))
	}
	return errors.Join(documentsBySerial.Verify(ctx, r.store), documentsByTag.Verify(ctx, r.store))
}

func (r *replica) checkTasks(ctx context.Context, taken int64) error {
	var want, found []int64
	for i := range int64(liveTasks) {
		want = append(want, taken+i)
	}
	for row, err := range tasks.Query().Rows(ctx, r.store) {
		if err != nil {
			return err
		}
		found = append(found, row.Key)
	}
	if !slices.Equal(found, want) {
		return fmt.Errorf("expected the tasks %v, found %v", want, found)
	}
	return tasksByState.Verify(ctx, r.store)
}

func (r *replica) checkCounter(ctx context.Context, key string, want int64) error {
	item, err := r.store.Get(ctx, []byte(key))
	if err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	if string(item.Value) != fmt.Sprint(want) {
		return fmt.Errorf("expected %d in %s, found %q", want, key, item.Value)
	}
	return nil
}

func (r *replica) checkSessions(ctx context.Context) error {
	stored, err := r.storedSessions(ctx)
	if err == nil && stored > 0 {
		return fmt.Errorf("%d keys of sessions have not expired", stored)
	}
	return err
}

// storedSessions counts the sessions' keys in the store, because the table hides expired rows that were not deleted.
func (r *replica) storedSessions(ctx context.Context) (stored int, _ error) {
	found, err := r.store.Range(ctx, kv.RangeOptions{Prefix: []byte("sessions/")})
	for _, item := range found.Items {
		if item.Lease != 0 {
			stored++
		}
	}
	return stored, err
}
