package stream_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

var (
	owners = table.New[uint64, string]("owners")
	_      = table.UniqueIndex(owners, "name", func(name string) string { return name })
)

// randomStep makes one call on tx, and appends what it reads to "out".
func randomStep(tx *kv.Tx, random *rand.Rand) error {
	key := fmt.Append(nil, "k/", random.IntN(4))
	see := func(item kv.Item) {
		tx.Append("out", fmt.Appendf(nil, "%s %v %v", item.Value, item.Version > 0, item.CreateRevision > 0))
	}
	switch random.IntN(14) {
	case 0, 1:
		tx.Put(key, fmt.Append(nil, random.IntN(100)))
	case 2:
		tx.Put(key, []byte("no counter"))
	case 3:
		tx.Add(key, 1)
	case 4:
		tx.Delete(key)
	case 5:
		tx.DeleteRange(key, []byte("k/3"))
	case 6:
		item, _ := tx.Get(key)
		see(item)
	case 7:
		for item := range tx.Range(kv.RangeOptions{Prefix: []byte("k/")}) {
			see(item)
		}
	case 8:
		tx.Require(model.Version(key).Equals(0))
	case 9:
		item, _ := tx.Get(key)
		tx.Require(model.ModRevision(key).Equals(item.ModRevision), coord.Fence(tx.Context()))
	case 10:
		tx.Require(model.Count(key, []byte("k/9")).Less(3))
	case 11:
		owners.Put(tx, random.Uint64N(3), string(key))
	case 12:
		_, _ = tx.Grant(time.Hour)
	case 13:
		return errors.New("refused")
	}
	return nil
}

func TestBatchingDoesNotChangeResults(t *testing.T) {
	run := func(maxBatch int, reads bool) (results []string) {
		embedded(t, func(f fixture) {
			f.publish(numbers(0, 1500)...)
			opts := stream.Options{MaxBatch: maxBatch, MaxAttempts: 1, OnFailure: stream.Skip}
			stop := f.start(opts, func(tx *kv.Tx, msg stream.Message) error {
				tx.OnCommit(func(kv.Revision) { results = append(results, string(msg.Body)) })
				random := rand.New(rand.NewPCG(1, msg.Offset))
				err := randomStep(tx, random)
				if reads && msg.Offset%3 != 0 { // This commits the earlier messages.
					_, _ = f.db.Stream("out").Info(f.ctx)
				}
				return errors.Join(err, randomStep(tx, random))
			})
			f.await(caughtUp)
			stop()
			results = append(results, f.bodies("out")...)
		})
		return results
	}
	alone := run(1, false)
	require.Equal(t, alone, run(0, false))
	require.Equal(t, alone, run(0, true))
}

func TestALaterMessageDoesNotHideTheEffectOfAnEarlierOne(t *testing.T) {
	type handlers []func(*kv.Tx)
	key := []byte("k")
	up := func(tx *kv.Tx) { tx.Add(key, 1) }
	down := func(tx *kv.Tx) { tx.Add(key, -1) }
	get := func(tx *kv.Tx) { _, _ = tx.Get(key) }
	put := func(tx *kv.Tx) { tx.Put(key, nil) }
	deadLease := func(tx *kv.Tx) { tx.PutWith(key, nil, kv.PutOptions{Lease: 9}) }
	deleteKey := func(tx *kv.Tx) { tx.Delete(key) }
	deletePrefix := func(tx *kv.Tx) { tx.DeletePrefix(key) }
	guarded := func(tx *kv.Tx) {
		tx.Require(model.Version(key).Less(3))
		put(tx)
	}
	for name, test := range map[string]struct {
		stored           int64
		messages         handlers
		skipped, version uint64
	}{
		"overflow":               {math.MaxInt64, handlers{up, down}, 1, 2},
		"underflow":              {math.MinInt64, handlers{down, up}, 1, 2},
		"overwritten overflow":   {math.MaxInt64, handlers{get, up, put}, 1, 2},
		"overwritten dead lease": {0, handlers{deadLease, put}, 1, 2},
		"deleted dead lease":     {0, handlers{deadLease, deletePrefix, put}, 1, 1},
		"recreated key":          {0, handlers{deleteKey, put}, 0, 1},
		"recreated range":        {0, handlers{deletePrefix, up}, 0, 1},
		"compared version":       {0, handlers{guarded, guarded, guarded}, 1, 3},
	} {
		t.Run(name, func(t *testing.T) {
			both(t, func(f fixture) {
				_, err := f.db.Put(f.ctx, key, fmt.Append(nil, test.stored))
				require.NoError(f, err)
				f.publish(numbers(0, len(test.messages))...)
				f.start(stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}, func(tx *kv.Tx, msg stream.Message) error {
					test.messages[msg.Offset](tx)
					return nil
				})
				require.Equal(f, test.skipped, f.await(caughtUp).Skipped)
				item, err := f.db.Get(f.ctx, key)
				require.NoError(f, err)
				require.Equal(f, test.version, item.Version)
			})
		})
	}
}

func TestGuardedAppendsSeeTheEarlierMessages(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("open", "close", "close", "open", "open")
		f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			events := f.bodies("out")
			if isOpen := len(events)%2 == 1; isOpen == (string(msg.Body) == "close") {
				tx.Require(kv.NextOffset("out").Equals(uint64(len(events))))
				tx.Append("out", msg.Body)
			}
			return nil
		})
		f.await(caughtUp)
		require.Equal(f, []string{"open", "close", "open"}, f.bodies("out"))
	})
}

func TestAReadOfAStreamSeesTheEarlierMessages(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a", "a", "b", "a", "b", "c")
		f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			if !slices.Contains(f.bodies("out"), string(msg.Body)) {
				tx.Append("out", msg.Body)
			}
			return nil
		})
		f.await(caughtUp)
		require.Equal(f, []string{"a", "b", "c"}, f.bodies("out"))
	})
}

func TestAHandlerCanWaitForTheAppendOfAnEarlierMessage(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a", "b", "c")
		f.start(stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}, func(tx *kv.Tx, msg stream.Message) error {
			if msg.Offset == 0 {
				return forward(tx, msg)
			}
			for previous, err := range f.db.Stream("out").Follow(tx.Context(), msg.Offset-1) {
				tx.Append("out", slices.Concat(previous.Body, msg.Body))
				return err
			}
			return nil
		})
		time.Sleep(time.Second)
		require.Equal(f, []string{"a", "ab", "abc"}, f.bodies("out"))
	})
}

func TestIndependentConditionsAndUpdatesOfOneKeyShareACommit(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish(numbers(0, 100)...)
		f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			tx.Require(model.Version(msg.Body).Equals(0), coord.Fence(tx.Context()))
			tx.Put(msg.Body, nil)
			tx.Add([]byte("balance"), int64(msg.Offset%3)-1)
			all, _ := tx.Get([]byte("all"))
			tx.Put([]byte("all"), append(all.Value, '.'))
			return forward(tx, msg)
		})
		f.await(caughtUp)
		out := f.messages("out")
		require.Equal(f, out[0].Revision, out[99].Revision)
	})
}

func TestBadMessagesRepeatTheirNeighborsAtMostOnce(t *testing.T) {
	for name, test := range map[string]struct {
		fail  func(*kv.Tx)
		calls int
	}{
		"error":     {func(tx *kv.Tx) { tx.Fail(errors.New("bad")) }, 1},
		"panic":     {func(*kv.Tx) { panic("bad") }, 1},
		"too large": {func(tx *kv.Tx) { tx.Put([]byte("k"), make([]byte, 5<<20)) }, 1},
		"condition": {func(tx *kv.Tx) { tx.Require(model.Version([]byte("k")).Equals(9)) }, 2},
		"lease":     {func(tx *kv.Tx) { tx.PutWith([]byte("k"), nil, kv.PutOptions{Lease: 9}) }, 2},
	} {
		embedded(t, func(f fixture) {
			calls := make([]int, 60)
			f.publish(numbers(0, len(calls))...)
			stop := f.start(stream.Options{MaxAttempts: 2, OnFailure: stream.Skip}, func(tx *kv.Tx, msg stream.Message) error {
				if msg.Offset%20 == 5 {
					test.fail(tx)
				} else {
					calls[msg.Offset]++
				}
				return nil
			})
			require.EqualValues(f, 3, f.await(caughtUp).Skipped, name)
			stop()
			require.Equal(f, test.calls, slices.Max(calls), name)
		})
	}
}

func TestEndlessConflictsAreReportedButCostNoAttempt(t *testing.T) {
	embedded(t, func(f fixture) {
		var calm atomic.Bool
		f.publish("a")
		f.start(stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}, func(tx *kv.Tx, msg stream.Message) error {
			_, _ = tx.Get([]byte("rate"))
			if !calm.Load() {
				_, _ = f.db.Put(context.WithoutCancel(f.ctx), []byte("rate"), nil)
			}
			return forward(tx, msg)
		})
		require.Contains(f, f.await(failing).Error, `conflicts on key "rate"`)
		calm.Store(true)
		require.Zero(f, f.await(caughtUp).Skipped)
	})
}

func TestDeadLetterMovesMessagesAtTheLimits(t *testing.T) {
	both(t, func(f fixture) {
		body := bytes.Repeat([]byte("0123456"), kvlimit.MaxEntryBytes/7)
		size := 0
		for step := 2 << 20; step >= 32; step /= 2 {
			probe := kv.If(model.Version([]byte("k")).Equals(9)).Then(kv.Append("in", body[:min(size+step, len(body))]))
			if _, err := f.db.Txn(f.ctx, probe); err == nil {
				size += step
			}
		}
		headers := slices.Repeat([]model.Header{{Name: "h"}}, kvlimit.MaxHeaders)
		for _, msg := range []stream.Message{{Body: body[:size]}, {Headers: headers}} {
			_, err := f.db.Txn(f.ctx, kv.Do(model.AppendMessage("in", msg)))
			require.NoError(f, err)
		}
		f.start(stream.Options{MaxAttempts: 1, OnFailure: stream.DeadLetter("dead")},
			func(*kv.Tx, stream.Message) error { return errors.New("bad") })
		require.EqualValues(f, 2, f.await(caughtUp).Skipped)
		dead := f.messages("dead")
		require.Len(f, dead, 3)
		require.True(f, bytes.Equal(body[:size], slices.Concat(dead[0].Body, dead[1].Body)))
		require.Contains(f, dead[1].Headers, model.Header{Name: "dead-letter-part", Value: "2/2"})
		require.Equal(f, headers, dead[2].Headers)
	})
}

func TestAReadOnAnotherGoroutineOrThroughTheTxSeesTheEarlierMessages(t *testing.T) {
	for name, count := range map[string]func(fixture, *kv.Tx) int{
		"goroutine": func(f fixture, _ *kv.Tx) int {
			n := make(chan int)
			go func() { n <- len(f.messages("out")) }()
			return <-n
		},
		"tx": func(f fixture, tx *kv.Tx) (n int) {
			for _, err := range tx.Messages("out", 0) {
				require.NoError(f, err)
				n++
			}
			return n
		},
	} {
		t.Run(name, func(t *testing.T) {
			both(t, func(f fixture) {
				f.publish("a", "b", "c", "d")
				f.start(stream.Options{}, func(tx *kv.Tx, _ stream.Message) error {
					tx.Append("out", fmt.Append(nil, count(f, tx)))
					return nil
				})
				f.await(caughtUp)
				require.Equal(f, numbers(0, 4), f.bodies("out"))
			})
		})
	}
}

func TestAHandlerThatPollsForTheAppendOfAnEarlierMessageGoesOn(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a", "b")
		f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			for found := msg.Offset == 0; !found; {
				page, err := f.db.ReadStream(f.ctx, "out", kv.StreamReadOptions{Wait: time.Second})
				if err != nil {
					return err
				}
				found = len(page.Messages) > 0
			}
			return forward(tx, msg)
		})
		f.await(caughtUp)
		require.Equal(f, []string{"a", "b"}, f.bodies("out"))
	})
}

func TestAFollowerNeitherEndsABatchNorFailsBesideASlowHandler(t *testing.T) {
	both(t, func(f fixture) {
		f.background(func(ctx context.Context) error {
			for _, err := range f.db.Stream("out").FollowWith(ctx, kv.StreamReadOptions{Wait: time.Second}) {
				if err != nil {
					return err
				}
			}
			return nil
		})
		time.Sleep(time.Millisecond)
		f.publish("a", "b")
		f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			time.Sleep(time.Duration(msg.Offset) * 10 * time.Second)
			return forward(tx, msg)
		})
		f.await(caughtUp)
		out := f.messages("out")
		require.Equal(f, out[0].Revision, out[1].Revision)
	})
}

func TestAFollowerThatStartsBesideASlowHandlerDoesNotFail(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a", "b")
		f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			time.Sleep(time.Duration(msg.Offset) * 8 * time.Second)
			return forward(tx, msg)
		})
		time.Sleep(time.Second)
		for first, err := range f.db.Stream("out").Follow(f.ctx, 0) {
			require.NoError(f, err)
			require.Equal(f, "a", string(first.Body))
			break
		}
	})
}

func TestAHandlerThatFollowsWithAnotherContextIsNotHeldUp(t *testing.T) {
	both(t, func(f fixture) {
		f.publish(numbers(0, 50)...)
		f.start(stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}, func(tx *kv.Tx, msg stream.Message) error {
			if msg.Offset == 0 {
				return forward(tx, msg)
			}
			for _, err := range f.db.Stream("out").Follow(f.ctx, msg.Offset-1) {
				return errors.Join(err, forward(tx, msg))
			}
			return nil
		})
		time.Sleep(time.Second)
		require.Equal(f, numbers(0, 50), f.bodies("out"))
	})
}

// unreadableDB fails the first reads of the stream "out".
type unreadableDB struct {
	kv.DB
	reads *atomic.Int64
}

func (db unreadableDB) ReadStream(ctx context.Context, name string, opts kv.StreamReadOptions) (kv.StreamPage, error) {
	if name == "out" && db.reads.Add(1) <= 3 {
		return kv.StreamPage{}, errors.New("no leader")
	}
	return db.DB.ReadStream(ctx, name, opts)
}

func TestAnOutageDuringMessagesDoesNotCountAgainstAMessage(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish("a")
		outage := f
		outage.db = unreadableDB{f.db, new(atomic.Int64)}
		outage.start(stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}, func(tx *kv.Tx, msg stream.Message) error {
			for _, err := range tx.Messages("out", 0) {
				return err
			}
			return forward(tx, msg)
		})
		require.Zero(f, f.await(caughtUp).Skipped)
		require.Equal(f, []string{"a"}, f.bodies("out"))
	})
}

func TestARemovedOffsetInMessagesIsTheHandlersFailure(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a", "b")
		require.NoError(f, f.db.Stream("in").Trim(f.ctx, 1))
		f.start(stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}, func(tx *kv.Tx, _ stream.Message) error {
			for range tx.Messages("missing", 0) {
			}
			for range tx.Messages("in", 0) {
			}
			return nil
		})
		require.EqualValues(f, 1, f.await(func(c stream.ConsumerInfo) bool { return c.Skipped > 0 }).Skipped)
	})
}
