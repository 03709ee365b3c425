package kvmachine_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// endlessEngine has no last key, so a range over it runs until it is stopped.
type endlessEngine struct {
	statemachine.Engine
	// visited is called for each key, with its number from 0.
	visited func(n uint64)
}

type endlessView struct {
	statemachine.View
	visited func(uint64)
}

func (e endlessEngine) View(rev statemachine.Revision) (statemachine.View, error) {
	v, err := e.Engine.View(rev)
	return endlessView{v, e.visited}, err
}

func (v endlessView) Range(opts statemachine.RangeOptions, fn func(statemachine.Item) bool) error {
	n := uint64(0)
	if len(opts.From) >= 8 {
		n = binary.BigEndian.Uint64(opts.From) + 1
	}
	for ; ; n++ {
		v.visited(n)
		if !fn(statemachine.Item{Key: binary.BigEndian.AppendUint64(nil, n)}) {
			return nil
		}
	}
}

func TestLongRangesEndWithTheirContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(context.Background())
	m := machine(t, endlessEngine{btree.New(), func(n uint64) {
		if n == 10_000 {
			cancel()
		}
	}})
	_, err := m.Range(ctx, model.RangeOptions{CountOnly: true})
	require.ErrorIs(t, err, context.Canceled)
}

func TestLongRangesDoNotHoldUpClose(t *testing.T) {
	t.Parallel()
	var m *kvmachine.Machine
	closed := make(chan error, 1)
	m = machine(t, endlessEngine{btree.New(), func(n uint64) {
		if n == 10_000 {
			go func() { closed <- m.Close() }()
		}
	}})
	_, err := m.Range(t.Context(), model.RangeOptions{CountOnly: true})
	require.ErrorIs(t, err, statemachine.ErrClosed)
	require.NoError(t, <-closed)
}

func TestRangesAreTheSameInSteps(t *testing.T) {
	t.Parallel()
	const keys = 10_000
	for _, engine := range longEngines() {
		t.Run(engine.name, func(t *testing.T) {
			m := engine.open(t)
			fillKeys(t, m, "k", keys)
			for i := range 3 { // each more than a step's bytes
				apply(t, m, kvmachine.AppendPut(nil, []byte{'l', byte('0' + i)}, make([]byte, 2<<20)))
			}
			all, err := m.Range(t.Context(), model.RangeOptions{})
			require.NoError(t, err)
			require.Len(t, all.Items, keys+3)
			for i := 1; i < len(all.Items); i++ {
				require.Less(t, string(all.Items[i-1].Key), string(all.Items[i].Key))
			}
			for _, opts := range []model.RangeOptions{
				{Limit: 4095}, {Limit: 4096}, {Limit: 4097}, {Limit: keys + 3}, {Limit: keys + 4},
				{Prefix: b("l")}, {MaxBytes: 5 << 20}, {To: b("k004096")}, {From: b("k001000"), To: b("l1")},
			} {
				for _, reverse := range []bool{false, true} {
					opts.Reverse = reverse
					opts.CountOnly = false
					want := pick(all.Items, opts)
					got, err := m.Range(t.Context(), opts)
					require.NoError(t, err)
					require.Equal(t, len(want), got.Count, "%+v", opts)
					for i := range want {
						if !bytes.Equal(want[i].Key, got.Items[i].Key) {
							t.Fatalf("%+v: item %d: expected %q, found %q", opts, i, want[i].Key, got.Items[i].Key)
						}
					}
					opts.CountOnly = true
					counted, err := m.Range(t.Context(), opts)
					require.NoError(t, err)
					if opts.MaxBytes == 0 {
						require.Equal(t, got.Count, counted.Count, "%+v", opts)
						require.Equal(t, got.More, counted.More, "%+v", opts)
					}
				}
			}
		})
	}
}

// pick returns the items that opts select, in the requested order. all is in ascending order.
func pick(all []model.Item, opts model.RangeOptions) []model.Item {
	from, to := opts.Bounds()
	var picked []model.Item
	total := 0
	for i := range all {
		item := all[i]
		if opts.Reverse {
			item = all[len(all)-1-i]
		}
		if string(item.Key) < string(from) || to != nil && string(item.Key) >= string(to) {
			continue
		}
		total += len(item.Key) + len(item.Value) + kvlimit.ItemOverheadBytes
		if opts.Limit > 0 && len(picked) == opts.Limit || opts.MaxBytes > 0 && total > opts.MaxBytes {
			break
		}
		picked = append(picked, item)
	}
	return picked
}

// countOnlyEngine has views that can count, but fail to read a range.
type countOnlyEngine struct{ statemachine.Engine }

type partCounter interface {
	CountPart(from, to []byte) (int, []byte, error)
}

type countOnlyView struct {
	statemachine.View
	partCounter
}

func (e countOnlyEngine) View(rev statemachine.Revision) (statemachine.View, error) {
	v, err := e.Engine.View(rev)
	if err != nil {
		return nil, err
	}
	return countOnlyView{v, v.(partCounter)}, nil
}

func (countOnlyView) Range(statemachine.RangeOptions, func(statemachine.Item) bool) error {
	return errors.New("a range was read")
}

func TestCountsInMemoryDoNotReadTheRange(t *testing.T) {
	t.Parallel()
	const keys = 10_000
	m := machine(t, countOnlyEngine{btree.New()})
	fillKeys(t, m, "k", keys)
	past := m.Revision()
	txn(t, m, model.Txn{Success: []model.Op{model.Put(b("k002000a"), nil), model.Put(b("k007000a"), nil)}})
	for _, c := range []struct {
		opts model.RangeOptions
		want int
	}{
		{model.RangeOptions{}, keys + 2},
		{model.RangeOptions{Revision: past}, keys},
		{model.RangeOptions{Revision: past, Reverse: true, MaxBytes: 1}, keys},
		{model.RangeOptions{Prefix: b("k002")}, 1001},
		{model.RangeOptions{Prefix: b("l")}, 0},
		{model.RangeOptions{From: b("k001000"), To: b("k009000"), Revision: past}, 8000},
		{model.RangeOptions{From: b("k001000"), To: b("k001000")}, 0},
	} {
		c.opts.CountOnly = true
		got, err := m.Range(t.Context(), c.opts)
		require.NoError(t, err)
		require.Equal(t, c.want, got.Count, "%+v", c.opts)
		require.False(t, got.More)
	}
}
