package kvtest_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// Most tests of transactions, sessions, elections, streams and mirrors use synctest, so the race
// detector runs them on one thread. This test runs that code on several.
func TestAServiceRunsInRealTimeThroughACrash(t *testing.T) {
	const writersPerDB, each = 3, 10
	cluster := kvtest.New(t, 3)
	leader := cluster.Leader()
	dbs := []kv.DB{cluster.Store((leader + 1) % 3), cluster.Client()}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()

	var writers sync.WaitGroup
	for _, db := range dbs {
		running.Go(func() {
			err := stream.Consume(ctx, db, "orders", "billing", func(tx *kv.Tx, _ stream.Message) error {
				tx.Add([]byte("billed"), 1)
				return nil
			})
			assert.ErrorIs(t, err, context.Canceled)
		})
		for range writersPerDB {
			writers.Go(func() {
				for range each {
					assert.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
						tx.Append("orders", []byte("order"))
						return nil
					}))
				}
			})
		}
	}
	defer writers.Wait()

	cache := mirror.New(ctx, dbs[1], mirror.Options{Prefix: []byte("billed")})
	defer cache.Close()
	crash := sync.OnceFunc(func() { cluster.Crash(leader) })
	for update, err := range cache.Updates(ctx) {
		require.NoError(t, err)
		crash()
		billed, err := update.Snapshot.Get("billed")
		if err == nil && string(billed) == fmt.Sprint(len(dbs)*writersPerDB*each) {
			break
		}
	}
}
