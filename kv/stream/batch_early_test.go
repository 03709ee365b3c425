package stream_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// poll reads "out" in the background, and fails the test if a read fails or takes long.
func (f fixture) poll(pause time.Duration) {
	f.background(func(ctx context.Context) error {
		for ; ctx.Err() == nil; time.Sleep(pause) {
			ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			_, err := f.db.Stream("out").Info(ctx)
			cancel()
			if err != nil && !errors.Is(err, kv.ErrNoStream) {
				return err
			}
		}
		return nil
	})
}

func TestReadersNeitherFailNorRepeatAHandler(t *testing.T) {
	both(t, func(f fixture) {
		const n = 20
		f.poll(15 * time.Millisecond)
		f.publish(numbers(0, n)...)
		var calls, commits []string
		stop := f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			calls = append(calls, string(msg.Body))
			tx.OnCommit(func(kv.Revision) { commits = append(commits, string(msg.Body)) })
			tx.Add([]byte("count"), 1)
			owners.Put(tx, msg.Offset%3, string(msg.Body))
			time.Sleep(time.Duration(msg.Offset%4) * 40 * time.Millisecond)
			found := 0
			for range tx.Range(kv.RangeOptions{Prefix: []byte("k/")}) {
				found++
			}
			lease, err := tx.Grant(time.Hour)
			tx.PutWith(fmt.Append(nil, "k/", found), nil, kv.PutOptions{Lease: lease})
			tx.Append("out", fmt.Append(nil, found))
			return err
		})
		f.await(caughtUp)
		stop()
		require.Equal(f, numbers(0, n), calls)
		require.Equal(f, numbers(0, n), commits)
		require.Equal(f, numbers(0, n), f.bodies("out"))
		count, err := f.db.Get(f.ctx, []byte("count"))
		require.NoError(f, err)
		require.Equal(f, fmt.Sprint(n), string(count.Value))
	})
}

func TestAReaderDoesNotShortenTheBatchOfAFastHandler(t *testing.T) {
	embedded(t, func(f fixture) {
		f.poll(3 * time.Millisecond)
		f.publish(numbers(0, 50)...)
		f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			time.Sleep(time.Millisecond)
			return forward(tx, msg)
		})
		f.await(caughtUp)
		out := f.messages("out")
		require.Equal(f, out[0].Revision, out[49].Revision)
	})
}

func TestAnEarlyCommitHidesNoOtherWrite(t *testing.T) {
	key := []byte("k")
	add := func(tx *kv.Tx) { tx.Add(key, 1) }
	get := func(tx *kv.Tx) []byte {
		item, _ := tx.Get(key)
		return item.Value
	}
	scan := func(tx *kv.Tx) (value []byte) {
		for item := range tx.Range(kv.RangeOptions{Prefix: key}) {
			value = item.Value
		}
		return value
	}
	for name, test := range map[string]struct {
		first       func(*kv.Tx)
		second      func(*kv.Tx) []byte
		writeBefore bool
		want        string
	}{
		"get, before":   {add, get, true, "11"},
		"get, after":    {add, get, false, "10"},
		"range, before": {add, scan, true, "11"},
		"range, after":  {add, scan, false, "10"},
		"deleted key":   {func(tx *kv.Tx) { tx.Delete(key) }, get, false, "10"},
		"deleted range": {func(tx *kv.Tx) { tx.DeletePrefix(key) }, get, false, "10"},
		"conflict":      {func(tx *kv.Tx) { tx.Put(key, append(get(tx), '!')) }, get, true, "10!"},
	} {
		t.Run(name, func(t *testing.T) {
			embedded(t, func(f fixture) {
				write := sync.OnceFunc(func() {
					_, err := f.db.Put(f.ctx, key, []byte("10"))
					assert.NoError(f, err)
				})
				f.publish("a", "b")
				opts := stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}
				f.start(opts, func(tx *kv.Tx, msg stream.Message) error {
					if msg.Offset == 0 {
						test.first(tx)
						lease, err := tx.Grant(time.Hour)
						tx.PutWith([]byte("leased"), nil, kv.PutOptions{Lease: lease})
						return errors.Join(err, forward(tx, msg))
					}
					if test.writeBefore {
						write()
					}
					_, err := f.db.ReadStream(f.ctx, "out", kv.StreamReadOptions{Wait: time.Hour})
					write()
					tx.Append("out", test.second(tx))
					return err
				})
				f.await(caughtUp)
				require.Equal(f, []string{"a", test.want}, f.bodies("out"))
				_, err := f.db.Get(f.ctx, []byte("leased"))
				require.NoError(f, err)
			})
		})
	}
}

func TestAStalledOrUncertainEarlyCommitFailsNoReadAndDuplicatesNothing(t *testing.T) {
	for _, outcome := range []error{nil, kv.ErrUncertain} {
		embedded(t, func(f fixture) {
			f.poll(100 * time.Millisecond)
			f.publish("a", "b")
			f.hooked(func(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
				time.Sleep(2 * time.Second)
				result, err := f.db.Txn(ctx, txn)
				return result, errors.Join(err, outcome)
			}).start(stream.Options{}, func(tx *kv.Tx, _ stream.Message) error {
				n := make(chan int)
				go func() { n <- len(f.messages("out")) }()
				tx.Append("out", fmt.Append(nil, <-n))
				return nil
			})
			f.await(caughtUp)
			require.Equal(f, numbers(0, 2), f.bodies("out"))
		})
	}
}

func TestAHandlerThatWaitsForAFailedEarlyCommitRunsAgain(t *testing.T) {
	wait := func(f fixture) error {
		_, err := f.db.ReadStream(f.ctx, "out", kv.StreamReadOptions{Wait: time.Hour})
		return err
	}
	for name, test := range map[string]struct {
		read  func(fixture) error
		takes time.Duration
	}{
		"nested Update": {func(f fixture) error {
			return kv.Update(f.ctx, f.db, func(*kv.Tx) error { return wait(f) })
		}, 0},
		"another goroutine": {func(f fixture) error {
			result := make(chan error)
			go func() { result <- wait(f) }()
			return <-result
		}, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			both(t, func(f fixture) {
				conflict := sync.OnceFunc(func() {
					_, err := f.db.Put(f.ctx, []byte("k"), nil)
					assert.NoError(f, err)
				})
				f.publish("a", "b")
				opts := stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}
				f.start(opts, func(tx *kv.Tx, msg stream.Message) error {
					if msg.Offset == 0 {
						_, _ = tx.Get([]byte("k"))
						return forward(tx, msg)
					}
					conflict()
					return errors.Join(test.read(f), forward(tx, msg))
				})
				if test.takes > 0 {
					time.Sleep(test.takes - time.Second)
					require.Empty(f, f.bodies("out"))
				}
				time.Sleep(3 * time.Second)
				require.Equal(f, []string{"a", "b"}, f.bodies("out"))
			})
		})
	}
}

func TestAHandlerWhoseHeldReadIsCanceledRunsAgain(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish("a", "b")
		f.start(stream.Options{}, func(tx *kv.Tx, _ stream.Message) error {
			ctx, cancel := context.WithCancel(f.ctx)
			time.AfterFunc(time.Millisecond, cancel)
			found := make(chan int)
			go func() {
				page, _ := f.db.ReadStream(ctx, "out", kv.StreamReadOptions{})
				found <- len(page.Messages)
			}()
			tx.Append("out", fmt.Append(nil, <-found))
			return nil
		})
		f.await(caughtUp)
		require.Equal(f, numbers(0, 2), f.bodies("out"))
	})
}

func TestAReaderWithAShortDeadlineRepeatsNoHandler(t *testing.T) {
	embedded(t, func(f fixture) {
		calls := 0
		f.publish("a", "b")
		stop := f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			calls++
			time.Sleep(time.Duration(msg.Offset) * 2 * time.Second)
			return forward(tx, msg)
		})
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(f.ctx, 8*time.Millisecond)
		defer cancel()
		_, _ = f.db.ReadStream(ctx, "out", kv.StreamReadOptions{})
		f.await(caughtUp)
		stop()
		require.Equal(f, 2, calls)
	})
}

func TestAnEarlyCommitCausesNoConflict(t *testing.T) {
	key := []byte("k")
	put := func(tx *kv.Tx) { tx.Put(key, nil) }
	nothing := func(*kv.Tx) string { return "" }
	revision := func(tx *kv.Tx) string {
		_, _ = tx.Get([]byte("other"))
		return fmt.Sprint(tx.Revision() > 0)
	}
	messages := func(offset uint64) func(*kv.Tx) string {
		return func(tx *kv.Tx) (seen string) {
			for m := range tx.Messages("out", offset) {
				seen += fmt.Sprint(m.Offset, string(m.Body))
			}
			return seen
		}
	}
	for name, test := range map[string]struct {
		first func(*kv.Tx)
		last  func(*kv.Tx) string
		want  string
	}{
		"blind put":           {put, nothing, ""},
		"blind delete":        {func(tx *kv.Tx) { tx.Delete(key) }, nothing, ""},
		"blind range":         {func(tx *kv.Tx) { tx.DeletePrefix(key) }, nothing, ""},
		"revision":            {put, revision, "true"},
		"messages":            {put, messages(0), "0a1b"},
		"messages from there": {put, messages(1), "1b"},
	} {
		t.Run(name, func(t *testing.T) {
			both(t, func(f fixture) {
				calls := 0
				f.publish("a", "b", "c")
				stop := f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
					calls++
					if msg.Offset < 2 {
						test.first(tx)
						return forward(tx, msg)
					}
					if test.want != "true" { // Revision asks the store only once.
						assert.Equal(f, test.want, test.last(tx), "before the early commit")
					}
					time.Sleep(2 * time.Second)
					tx.Append("out", []byte(test.last(tx)))
					return nil
				})
				time.Sleep(time.Second)
				require.Equal(f, []string{"a", "b"}, f.bodies("out"))
				_, err := f.db.Put(f.ctx, key, []byte("later"))
				require.NoError(f, err)
				f.await(caughtUp)
				stop()
				require.Equal(f, 3, calls)
				require.Equal(f, []string{"a", "b", test.want}, f.bodies("out"))
			})
		})
	}
}

func TestALastMessageThatUsesAnEarlierWriteConflictsAfterAnEarlyCommit(t *testing.T) {
	key := []byte("k")
	put := func(tx *kv.Tx) { tx.Put(key, []byte("1")) }
	remove := func(tx *kv.Tx) { tx.Delete(key) }
	removeAll := func(tx *kv.Tx) { tx.DeletePrefix(key) }
	add := func(tx *kv.Tx) { tx.Add(key, 1) }
	double := func(tx *kv.Tx) {
		item, _ := tx.Get(key)
		tx.Put(key, append(item.Value, item.Value...))
	}
	count := func(tx *kv.Tx) {
		n, _ := tx.Count(kv.RangeOptions{Prefix: key})
		tx.Put(key, fmt.Append(nil, n))
	}
	for name, test := range map[string]struct {
		first, last func(*kv.Tx)
		want        string
	}{
		"get":              {put, double, "1010"},
		"add":              {put, add, "11"},
		"add to a deleted": {removeAll, add, "11"},
		"count":            {removeAll, count, "1"},
		"second delete":    {remove, remove, ""},
	} {
		t.Run(name, func(t *testing.T) {
			embedded(t, func(f fixture) {
				f.publish("a", "b")
				f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
					[]func(*kv.Tx){test.first, test.last}[msg.Offset](tx)
					time.Sleep(time.Duration(msg.Offset) * 2 * time.Second)
					return forward(tx, msg)
				})
				time.Sleep(time.Second)
				require.Equal(f, []string{"a"}, f.bodies("out"))
				_, err := f.db.Put(f.ctx, key, []byte("10"))
				require.NoError(f, err)
				f.await(caughtUp)
				item, _ := f.db.Get(f.ctx, key)
				require.Equal(f, test.want, string(item.Value))
			})
		})
	}
}

// releasesDB counts the requests that only end a reservation, and those that make one.
type releasesDB struct {
	kv.DB
	reserved, released *atomic.Int64
}

func (db releasesDB) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	if txn.Reservation.TTL > 0 {
		db.reserved.Add(1)
	} else if txn.Reservation.ID != 0 && len(txn.Success) == 0 {
		db.released.Add(1)
	}
	return db.DB.Txn(ctx, txn)
}

func TestAFailedEarlyCommitKeepsTheReservation(t *testing.T) {
	embedded(t, func(f fixture) {
		db := releasesDB{f.db, new(atomic.Int64), new(atomic.Int64)}
		f.db = db
		conflicts := 0
		f.publish("a", "b")
		f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			_, _ = tx.Get([]byte("k"))
			if msg.Offset == 1 && conflicts < 3 {
				conflicts++
				time.Sleep(30 * time.Millisecond)
				_, err := f.db.Put(f.ctx, []byte("k"), nil)
				assert.NoError(f, err)
				assert.Empty(f, f.bodies("out"))
			}
			return forward(tx, msg)
		})
		f.await(caughtUp)
		require.Positive(f, db.reserved.Load())
		require.Zero(f, db.released.Load())
	})
}

func TestAnEarlyCommitDetachesNoRowFromItsLease(t *testing.T) {
	both(t, func(f fixture) {
		names := table.New[uint64, string]("names")
		lease, err := f.db.Grant(f.ctx, time.Hour)
		require.NoError(f, err)
		require.NoError(f, names.On(f.db).PutWith(f.ctx, 0, "leased", table.PutOptions{Lease: lease}))
		f.poll(15 * time.Millisecond)
		f.publish(numbers(0, 3)...)
		stop := f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
			time.Sleep(time.Duration(msg.Offset) * time.Second)
			names.Put(tx, msg.Offset, "eternal")
			tx.Append("out", msg.Body)
			return nil
		})
		f.await(failing)
		stop()
		name, err := names.On(f.db).Get(f.ctx, 0)
		require.NoError(f, err)
		require.Equal(f, "leased", name)
	})
}
