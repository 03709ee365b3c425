package integration_test

import (
	"context"
	"iter"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// codecOf returns a codec with string keys.
func codecOf[V any](decode func(value []byte) V) mirror.Codec[string, V] {
	return mirror.Codec[string, V]{
		EncodeKey: func(key string) ([]byte, error) { return []byte(key), nil },
		Decode:    func(item model.Item) (string, V, error) { return string(item.Key), decode(item.Value), nil },
	}
}

func TestNoReaderChangesWhatAnotherGets(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		key := []byte("m/a")
		f.do(model.Put(key, []byte("old")))
		m := mirror.NewTyped(f.ctx, f.Store(0), options, mirror.Codec[[]byte, []byte]{
			EncodeKey: func(key []byte) ([]byte, error) { return key, nil },
			Decode:    func(item model.Item) ([]byte, []byte, error) { return item.Key, item.Value, nil },
		})
		defer m.Close()
		raw := f.mirror(f.Store(0))
		before, err := m.Sync(f.ctx)
		require.NoError(t, err)
		revision := f.do(model.Put(key, []byte("new")))
		after, err := m.Wait(f.ctx, revision)
		require.NoError(t, err)
		_, err = raw.Wait(f.ctx, revision)
		require.NoError(t, err)

		spoil := func(want string, got []byte) {
			t.Helper()
			require.Equal(t, want, string(got))
			clear(got)
		}
		spoilEntry := func(want string, e *mirror.Entry[[]byte, []byte]) {
			t.Helper()
			spoil("m/a", e.Key)
			spoil(want, e.Value)
			*e = mirror.Entry[[]byte, []byte]{}
		}
		for range 2 {
			value, _ := m.Get(f.ctx, key)
			spoil("new", value)
			value, _ = raw.Get(f.ctx, "m/a")
			spoil("new", value)
			for e := range after.All() {
				spoilEntry("new", &e)
			}
			for e := range before.From(key) {
				spoilEntry("old", &e)
			}
			change := after.ChangesSince(before)[0]
			spoilEntry("old", change.Old)
			spoilEntry("new", change.New)
			for update := range m.Updates(f.ctx) {
				spoilEntry("new", update.Changes[0].New)
				break
			}
		}
	})
}

// decodesOf returns how often two goroutines' reads of one key call Decode, which is not safe for concurrent use.
func decodesOf[V any](f *fixture, shared bool) int {
	decodes := 0
	var running atomic.Int32
	codec := codecOf(func([]byte) (zero V) {
		defer running.Add(-1)
		assert.EqualValues(f.t, 1, running.Add(1))
		runtime.Gosched()
		decodes++
		return zero
	})
	codec.Shared = shared
	m := mirror.NewTyped(f.ctx, f.Store(0), options, codec)
	defer m.Close()
	s, err := m.Sync(f.ctx)
	require.NoError(f.t, err)
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			_, err := s.Get("m/a")
			assert.NoError(f.t, err)
		})
	}
	readers.Wait()
	return decodes - 1
}

func TestOnlyValuesThatAReaderCouldChangeAreDecodedAgain(t *testing.T) {
	type plain struct {
		Name  string
		Times [2]time.Time
	}
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		f.do(model.Put([]byte("m/a"), nil))
		require.Zero(t, decodesOf[plain](f, false))
		require.Zero(t, decodesOf[*plain](f, true))
		require.Equal(t, 2, decodesOf[*plain](f, false))
		require.Equal(t, 2, decodesOf[any](f, false))
		require.Equal(t, 2, decodesOf[[1]struct{ Tags map[int]int }](f, false))
	})
}

func TestAPanicInDecodeFailsOnlyItsKey(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		f.do(model.Put([]byte("m/a"), []byte("x")), model.Put([]byte("m/empty"), nil))
		m := mirror.NewTyped(f.ctx, f.Store(0), options, codecOf(func(value []byte) byte { return value[0] }))
		defer m.Close()
		_, err := m.Get(f.ctx, "m/empty")
		require.ErrorContains(t, err, "panic: runtime error: index out of range")
		_, err = m.Get(f.ctx, "m/a")
		require.NoError(t, err)
	})
}

// brokenWatch is a wrapper of a DB with a bug.
type brokenWatch struct{ model.DB }

func (brokenWatch) Watch(context.Context, model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	panic("broken")
}

func TestAMirrorStopsIfTheProgramEndsItsGoroutine(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		f.do(model.Put([]byte("m/a"), nil))
		requireStops := func(reason string, db model.DB, codec mirror.Codec[string, int]) {
			t.Helper()
			m := mirror.NewTyped(f.ctx, db, options, codec)
			defer m.Close()
			_, err := m.Get(f.ctx, "m/a")
			require.ErrorContains(t, err, reason)
		}
		codec := codecOf(func([]byte) int { return 0 })
		requireStops("panic: broken", brokenWatch{f.Store(0)}, codec)
		codec.Deadlines = func(context.Context, []model.Item) ([]time.Time, error) { panic("no deadlines") }
		requireStops("panic: no deadlines", f.Store(0), codec)
		requireStops("Goexit", f.Store(0), codecOf(func([]byte) int {
			runtime.Goexit()
			return 0
		}))
	})
}
