package undo_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/undo"
	"github.com/ledgerkv/ledgerkv/node"
)

type fastClock struct {
	node.Clock
	ahead atomic.Int64
}

func (c *fastClock) Wall() int64 { return c.Clock.Wall() + c.ahead.Load() }

func TestATimeIncludesItsWritesAndIsRefusedBeforeMisdatedOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		clock := new(fastClock)
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			clock.Clock = opts.Node.Clock
			opts.Node.Clock = clock
		}})
		f := &fixture{c, t, t.Context(), c.Store(0)}
		f.write("a/1=good")
		written := time.Unix(0, f.store.Group().Ledger().Tip().Time)
		time.Sleep(time.Second)
		f.write("a/1=bad")
		f.undo(undo.Options{Time: written})
		require.Equal(t, "a/1=good", f.content(""))

		clock.ahead.Store(int64(time.Hour))
		f.write("a/1=misdated")
		_, err := undo.Prefix(f.ctx, f.store, undo.Options{All: true, Time: moment()})
		require.ErrorIs(t, err, undo.ErrUnavailable)
		require.Equal(t, "a/1=misdated", f.content(""))
	})
}
