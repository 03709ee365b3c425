package txn_test

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

var modelSeed = flag.Uint64("seed", 0, "the seed of TestATxBehavesLikeAMap; 0 means 1, or a new one with -tags long")

// TestATxBehavesLikeAMap applies random operations to a Tx and to a map. It overwrites every slice
// after use, so it also shows that a Tx shares none with its caller.
func TestATxBehavesLikeAMap(t *testing.T) {
	seed := *modelSeed
	if seed == 0 {
		seed = tier.Seed()
	}
	t.Log("-seed", seed)
	withStore(t, nil, func(f fixture) {
		m := &mapModel{fixture: f, random: rand.New(rand.NewPCG(seed, 0))}
		committed := map[string]int{}
		for round := range 400 {
			// Few keys collide often. Many need several pages.
			if m.keyLength = 2; round%40 == 39 {
				m.keyLength = 6
			}
			m.state = maps.Clone(committed)
			attempts, err := f.update(func(tx *txn.Tx, _ int) error {
				for range m.random.IntN(4 * m.keyLength * m.keyLength) {
					m.step(tx)
				}
				if m.random.IntN(8) == 0 {
					return errRefused
				}
				return nil
			})
			require.Equal(f, 1, attempts, "nothing else writes, so there is no conflict")
			if err != errRefused {
				require.NoError(f, err)
				committed = m.state
			}
			m.state = committed
			stored, err := f.db.Range(f.ctx, model.RangeOptions{})
			require.NoError(f, err)
			var items []string
			for _, item := range stored.Items {
				items = append(items, fmt.Sprintf("%q=%s", item.Key, item.Value))
			}
			require.Equal(f, m.selected(model.RangeOptions{}), items)
		}
	})
}

type mapModel struct {
	fixture
	random    *rand.Rand
	keyLength int
	state     map[string]int
}

// key returns a key of bytes that make successors and prefix ends collide.
func (m *mapModel) key() []byte {
	key := make([]byte, 1+m.random.IntN(m.keyLength))
	for i := range key {
		key[i] = "\x00ab\xff"[m.random.IntN(4)]
	}
	return key
}

func (m *mapModel) rangeOptions() (opts model.RangeOptions) {
	switch m.random.IntN(6) {
	case 0:
		opts.Prefix = m.key()
	case 1:
		opts.From = m.key()
	case 2:
		opts.To = m.key()
	case 3, 4:
		opts.From, opts.To = m.key(), m.key()
	}
	opts.Reverse, opts.KeysOnly = m.random.IntN(2) == 0, m.random.IntN(4) == 0
	opts.Limit = max(0, m.random.IntN(8)-4)
	return opts
}

func selects(opts model.RangeOptions, key string) bool {
	from, to := opts.Bounds()
	return key >= string(from) && (to == nil || key < string(to))
}

// selected returns the items of the map that opts select.
func (m *mapModel) selected(opts model.RangeOptions) (items []string) {
	keys := slices.Sorted(maps.Keys(m.state))
	if opts.Reverse {
		slices.Reverse(keys)
	}
	for _, key := range keys {
		value := strconv.Itoa(m.state[key])
		if opts.KeysOnly {
			value = ""
		}
		if selects(opts, key) && (opts.Limit == 0 || len(items) < opts.Limit) {
			items = append(items, fmt.Sprintf("%q=%s", key, value))
		}
	}
	return items
}

func overwrite(all ...[]byte) {
	for _, s := range all {
		copy(s, bytes.Repeat([]byte{'?'}, len(s)))
	}
}

func (m *mapModel) step(tx *txn.Tx) {
	key, opts := m.key(), m.rangeOptions()
	defer overwrite(key, opts.Prefix, opts.From, opts.To)
	switch choice := m.random.IntN(12); {
	case choice < 2:
		item, err := tx.Get(key)
		if n, exists := m.state[string(key)]; exists {
			require.NoError(m, err)
			require.Equal(m, key, item.Key)
			require.Equal(m, strconv.Itoa(n), string(item.Value))
		} else {
			require.ErrorIs(m, err, model.ErrNotFound)
		}
		overwrite(item.Key, item.Value)
	case choice < 4:
		want := m.selected(opts)
		var got []string
		for item, err := range tx.Range(opts) {
			require.NoError(m, err)
			got = append(got, fmt.Sprintf("%q=%s", item.Key, item.Value))
			if overwrite(item.Key, item.Value); m.random.IntN(4) == 0 {
				m.write(tx)
			}
		}
		require.Equal(m, want, got, "%+v", opts)
	case choice < 5:
		count, err := tx.Count(opts)
		require.NoError(m, err)
		require.Len(m, m.selected(opts), count, "%+v", opts)
	case choice < 6 && m.keyLength == 2:
		if opts.Prefix != nil {
			tx.DeletePrefix(opts.Prefix)
		} else {
			tx.DeleteRange(opts.From, opts.To)
		}
		maps.DeleteFunc(m.state, func(key string, _ int) bool { return selects(opts, key) })
	default:
		m.write(tx)
	}
}

func (m *mapModel) write(tx *txn.Tx) {
	key, n := m.key(), m.random.IntN(200)-100
	value := b(strconv.Itoa(n))
	defer overwrite(key, value)
	switch m.random.IntN(5) {
	case 0:
		tx.Delete(key)
		delete(m.state, string(key))
	case 1, 2:
		tx.Add(key, int64(n))
		m.state[string(key)] += n
	default:
		tx.Put(key, value)
		m.state[string(key)] = n
	}
}
