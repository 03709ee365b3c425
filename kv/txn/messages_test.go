package txn_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func onStoreAndClient(t *testing.T, test func(t *testing.T, db kv.DB)) {
	synctest.Test(t, func(t *testing.T) { test(t, kvtest.New(t, 1).Store(0)) })
	synctest.Test(t, func(t *testing.T) { test(t, kvtest.New(t, 1).Client()) })
}

// messagesFrom describes the messages of the stream "s" by their offsets and bodies.
func messagesFrom(tx *kv.Tx, offset uint64) (all []string) {
	for m, err := range tx.Messages("s", offset) {
		if err == nil { // An error fails tx.
			all = append(all, fmt.Sprintf("%d%s", m.Offset, m.Body))
		}
	}
	return all
}

func appendBodies(t *testing.T, db kv.DB, count int, body string) {
	ops := make([]kv.Op, count)
	for i := range ops {
		ops[i] = kv.Append("s", []byte(body))
	}
	_, err := db.Txn(t.Context(), kv.Do(ops...))
	require.NoError(t, err)
}

func TestMessagesAreThoseOfTheRevisionAndThenTheTransactionsOwn(t *testing.T) {
	onStoreAndClient(t, func(t *testing.T, db kv.DB) {
		appendBodies(t, db, 100, "a")
		require.NoError(t, kv.Read(t.Context(), db, func(tx *kv.Tx) error {
			tx.Revision()
			appendBodies(t, db, 1, "b")
			require.Len(t, messagesFrom(tx, 0), 100)
			return nil
		}))
		require.NoError(t, kv.Update(t.Context(), db, func(tx *kv.Tx) error {
			tx.Append("s", []byte("c"))
			tx.Append("other", nil)
			tx.Append("s", []byte("d"))
			require.Equal(t, []string{"99a", "100b", "101c", "102d"}, messagesFrom(tx, 99))
			require.Equal(t, []string{"102d"}, messagesFrom(tx, 102))
			return nil
		}))
		require.NoError(t, db.Stream("s").Trim(t.Context(), 5))
		err := kv.Update(t.Context(), db, func(tx *kv.Tx) error {
			messagesFrom(tx, 0)
			return nil
		})
		require.ErrorAs(t, err, new(*kv.OffsetError))
	})
}

func TestTransactionsThatReadAStreamToItsEndAreSerializable(t *testing.T) {
	onStoreAndClient(t, func(t *testing.T, db kv.DB) {
		var writers sync.WaitGroup
		for range 8 {
			writers.Go(func() {
				assert.NoError(t, kv.Update(t.Context(), db, func(tx *kv.Tx) error {
					if n := len(messagesFrom(tx, 0)); n < 3 {
						tx.Append("s", fmt.Append(nil, "=", n))
					}
					return nil
				}))
			})
		}
		writers.Wait()
		require.NoError(t, kv.Read(t.Context(), db, func(tx *kv.Tx) error {
			require.Equal(t, []string{"0=0", "1=1", "2=2"}, messagesFrom(tx, 0))
			return nil
		}))
	})
}

func TestAnAppendBeyondWhatWasReadIsNoConflict(t *testing.T) {
	onStoreAndClient(t, func(t *testing.T, db kv.DB) {
		appendBodies(t, db, 2, "a")
		calls := 0
		require.NoError(t, kv.Update(t.Context(), db, func(tx *kv.Tx) error {
			calls++
			for m := range tx.Messages("s", 0) {
				tx.Put([]byte("first"), m.Body)
				break
			}
			appendBodies(t, db, 1, "b")
			return nil
		}))
		require.Equal(t, 1, calls)
	})
}

func TestAStreamThatIsDeletedBetweenTwoPagesIsReadAgain(t *testing.T) {
	onStoreAndClient(t, func(t *testing.T, db kv.DB) {
		for _, run := range []func(context.Context, kv.DB, func(*kv.Tx) error) error{kv.Read, kv.Update} {
			appendBodies(t, db, 100, "a")
			calls := 0
			var last string
			require.NoError(t, run(t.Context(), db, func(tx *kv.Tx) error {
				calls++
				tx.Revision()
				for m, err := range tx.Messages("s", 0) {
					if err != nil {
						return err
					}
					if calls == 1 && m.Offset == 0 {
						require.NoError(t, db.Stream("s").Delete(t.Context()))
						appendBodies(t, db, 1, "b")
					}
					last = string(m.Body)
				}
				return nil
			}))
			require.Equal(t, "b", last)
		}
	})
}
