package kvmachine_test

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// compareReusedReads is compareReads for the reads into reused memory.
func compareReusedReads(t *testing.T, g generator, o *oracle, m *kvmachine.Machine, r *txscope.Read) {
	t.Helper()
	opts := g.rangeOptions()
	opts.Revision = model.Revision(g.rng.Uint64N(uint64(o.revision()) + 2))
	if g.rng.IntN(2) == 0 { // Most of the other revisions are compacted.
		opts.Revision = o.compacted + model.Revision(g.rng.Uint64N(uint64(o.revision()-o.compacted)+1))
	}
	want, wantErr := m.Range(t.Context(), opts)
	got, err := kvmachine.RangeInto(t.Context(), m, r, opts)
	require.Equal(t, wantErr, err)
	require.Equal(t, fmt.Sprint(want), fmt.Sprint(got)) // A nil slice equals an empty one.
	ranged := fmt.Sprint(got.Items)                     // The next read reuses their memory.
	r.Keys = [][]byte{g.key(), g.key(), g.key()}
	require.Equal(t, wantErr, kvmachine.GetLeading(m, r, opts.Revision))
	if wantErr != nil {
		return
	}
	require.Equal(t, fmt.Sprint(readRange(o.states[want.Revision], opts).Items), ranged)
	require.Equal(t, readRange(o.states[want.Revision], opts).Count, got.Count)
	require.Equal(t, want.Revision, r.Result.Revision)
	require.Len(t, r.Result.Items, len(r.Keys))
	for i, key := range r.Keys {
		require.Equal(t, o.states[want.Revision][string(key)], r.Result.Items[i])
	}
	r.Reset()
	var one model.GetResult
	err = kvmachine.GetInto(m, nil, r.Spare(), r.Keys[0], opts.Revision, &one)
	require.NoError(t, r.SetFirst(one, err))
	require.Equal(t, want.Revision, r.Result.Revision)
	require.Equal(t, fmt.Sprint(o.states[want.Revision][string(r.Keys[0])]), fmt.Sprint(r.Result.Items[0]))
}

// plainEngine has views with only the methods of statemachine.View.
type plainEngine struct{ statemachine.Engine }

func (e plainEngine) View(rev statemachine.Revision) (statemachine.View, error) {
	v, err := e.Engine.View(rev)
	return struct{ statemachine.View }{v}, err
}

func TestAReadOfKeysStopsAtItsSize(t *testing.T) {
	t.Parallel()
	plain := engineKind{"plain", func(t testing.TB) *kvmachine.Machine { return machine(t, plainEngine{btree.New()}) }}
	for _, engine := range append([]engineKind{plain}, engines...) {
		t.Run(engine.name, func(t *testing.T) {
			m := engine.open(t)
			large := bytes.Repeat(b("x"), 3*txscope.MaxReadBytes)
			apply(t, m, kvmachine.AppendPut(nil, b("large"), large))
			apply(t, m, kvmachine.AppendPut(nil, b("small"), b("s")))
			r := &txscope.Read{Keys: [][]byte{b("missing"), b("small"), b("large"), b("small")}}
			require.NoError(t, kvmachine.GetLeading(m, r, model.Latest))
			require.Len(t, r.Result.Items, 3)
			require.Zero(t, r.Result.Items[0])
			require.Equal(t, "s", string(r.Result.Items[1].Value))
			require.True(t, bytes.Equal(large, r.Result.Items[2].Value))
		})
	}
}

func TestAReadSeesOneRevisionDuringCommitsAndCompactions(t *testing.T) {
	t.Parallel()
	for _, engine := range engines {
		t.Run(engine.name, func(t *testing.T) {
			m := engine.open(t)
			keys := [][]byte{b("a"), b("b"), b("c")}
			write := func() {
				value := fmt.Append(nil, m.Revision()+1)
				txn(t, m, model.Do(model.Put(keys[0], value), model.Put(keys[1], value), model.Put(keys[2], value)))
			}
			write()
			var done atomic.Bool
			var reader sync.WaitGroup
			defer reader.Wait()
			defer done.Store(true)
			reader.Go(func() {
				r := &txscope.Read{Keys: keys}
				for i := model.Revision(0); i < 100 || !done.Load(); i++ {
					revision := max(m.Revision(), 3) - i%3
					var err error
					if i%2 == 0 {
						err = kvmachine.GetLeading(m, r, revision)
					} else {
						opts := model.RangeOptions{Revision: revision, Reverse: i%4 == 1}
						r.Result, err = kvmachine.RangeInto(t.Context(), m, r, opts)
					}
					if errors.Is(err, model.ErrCompacted) || errors.Is(err, model.ErrFutureRevision) {
						continue
					}
					if !assert.NoError(t, err) || !assert.Len(t, r.Result.Items, len(keys)) {
						return
					}
					for _, item := range r.Result.Items {
						if !assert.Equal(t, fmt.Sprint(revision), string(item.Value)) {
							return
						}
					}
				}
			})
			for i := range 300 {
				write()
				if i%10 == 0 {
					apply(t, m, kvmachine.AppendCompact(nil, m.Revision()))
				}
			}
		})
	}
}

func TestAGetAtAPastRevisionMayHaveItsKeyInItsBuffer(t *testing.T) {
	t.Parallel()
	for _, engine := range engines {
		t.Run(engine.name, func(t *testing.T) {
			m := engine.open(t)
			apply(t, m, kvmachine.AppendPut(nil, b("key"), b("old")))
			apply(t, m, kvmachine.AppendPut(nil, b("key"), b("the new value")))
			shared := append(make([]byte, 0, 256), "key"...)
			for _, key := range [][]byte{shared[:3:3], b("key")} {
				var result model.GetResult
				require.NoError(t, kvmachine.GetInto(m, nil, shared[:0], key, 1, &result))
				require.Equal(t, "key", string(result.Item.Key))
				require.Equal(t, "old", string(result.Item.Value))
			}
		})
	}
}
