package kvmachine_test

import (
	"bytes"
	"cmp"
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

// borrower is a function as a txscope.Borrower.
type borrower func(v txscope.View) error

func (b borrower) ReadView(v txscope.View) error { return b(v) }

// borrow returns the items that read passes to its callback.
func borrow(
	m *kvmachine.Machine, revision model.Revision, fewKeys bool, read func(txscope.View, func(*model.Item) bool) error,
) (result model.RangeResult, _ error) {
	loan := txscope.Loan{FewKeys: fewKeys, Borrower: borrower(func(v txscope.View) error {
		result.Items = nil
		return read(v, func(item *model.Item) bool {
			owned := *item
			owned.Key = bytes.Clone(item.Key)
			owned.Value = bytes.Clone(item.Value)
			result.Items = append(result.Items, owned)
			return true
		})
	})}
	err := kvmachine.Lend(m, &loan, revision)
	result.Revision = loan.Result.Revision
	return result, err
}

func borrowKeys(m *kvmachine.Machine, revision model.Revision, fewKeys bool, keys [][]byte) (model.RangeResult, error) {
	return borrow(m, revision, fewKeys, func(v txscope.View, fn func(*model.Item) bool) error {
		return v.GetEach(keys, fn)
	})
}

func borrowRange(m *kvmachine.Machine, opts model.RangeOptions, fewKeys bool) (model.RangeResult, error) {
	from, to := opts.Bounds()
	return borrow(m, opts.Revision, fewKeys, func(v txscope.View, fn func(*model.Item) bool) error {
		return v.Range(from, to, opts.Reverse, fn)
	})
}

// compareLentReads is compareReads for a lent view.
func compareLentReads(t *testing.T, g generator, o *oracle, m *kvmachine.Machine) {
	t.Helper()
	random := g.rangeOptions()
	opts := model.RangeOptions{Prefix: random.Prefix, From: random.From, To: random.To, Reverse: random.Reverse}
	opts.Revision = model.Revision(g.rng.Uint64N(uint64(o.revision()) + 2))
	if g.rng.IntN(2) == 0 { // Most of the other revisions are compacted.
		opts.Revision = o.compacted + model.Revision(g.rng.Uint64N(uint64(o.revision()-o.compacted)+1))
	}
	want, wantErr := m.Range(t.Context(), opts)
	keys := [][]byte{g.key(), g.key(), g.key()}
	for _, fewKeys := range []bool{false, true} {
		ranged, err := borrowRange(m, opts, fewKeys)
		require.Equal(t, wantErr, err)
		got, err := borrowKeys(m, opts.Revision, fewKeys, keys)
		require.Equal(t, wantErr, err)
		if wantErr != nil {
			continue
		}
		state := o.states[want.Revision]
		require.Equal(t, want.Revision, ranged.Revision)
		require.Equal(t, fmt.Sprint(readRange(state, opts).Items), fmt.Sprint(ranged.Items)) // nil equals empty
		require.Equal(t, want.Revision, got.Revision)
		require.Len(t, got.Items, len(keys))
		for i, key := range keys {
			require.Equal(t, fmt.Sprint(state[string(key)]), fmt.Sprint(got.Items[i]))
		}
	}
}

// plainEngine has views with only the methods of statemachine.View.
type plainEngine struct{ statemachine.Engine }

func (e plainEngine) View(rev statemachine.Revision) (statemachine.View, error) {
	v, err := e.Engine.View(rev)
	return struct{ statemachine.View }{v}, err
}

func TestAnyEngineLendsAView(t *testing.T) {
	t.Parallel()
	plain := engineKind{"plain", func(t testing.TB) *kvmachine.Machine { return machine(t, plainEngine{btree.New()}) }}
	for _, engine := range append([]engineKind{plain}, engines...) {
		t.Run(engine.name, func(t *testing.T) {
			m := engine.open(t)
			large := bytes.Repeat(b("x"), 1<<20)
			apply(t, m, kvmachine.AppendPut(nil, b("large"), large))
			apply(t, m, kvmachine.AppendPut(nil, b("small"), b("s")))
			got, err := borrowKeys(m, model.Latest, true, [][]byte{b("missing"), b("small"), b("large")})
			require.NoError(t, err)
			require.Len(t, got.Items, 3)
			require.Zero(t, got.Items[0])
			require.Equal(t, "s", string(got.Items[1].Value))
			require.True(t, bytes.Equal(large, got.Items[2].Value))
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
				for i := model.Revision(0); i < 100 || !done.Load(); i++ {
					revision := max(m.Revision(), 3) - i%3
					if i%5 == 0 {
						revision = model.Latest
					}
					var got model.RangeResult
					var err error
					if i%2 == 0 {
						got, err = borrowKeys(m, revision, i%4 == 0, keys)
					} else {
						got, err = borrowRange(m, model.RangeOptions{Revision: revision, Reverse: i%4 == 1}, false)
					}
					if errors.Is(err, model.ErrCompacted) || errors.Is(err, model.ErrFutureRevision) {
						continue
					}
					if !assert.NoError(t, err) || !assert.Len(t, got.Items, len(keys)) {
						return
					}
					for _, item := range got.Items {
						if !assert.Equal(t, fmt.Sprint(cmp.Or(revision, got.Revision)), string(item.Value)) {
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
