package paging

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

type rangeCounter struct{ calls int }

func (c *rangeCounter) Range(context.Context, model.RangeOptions) (model.RangeResult, error) {
	c.calls++
	return model.RangeResult{}, nil
}

func TestNoRenewalRunsBesideAPortsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		renewals := func(ctx context.Context) int {
			var store rangeCounter
			var hold Hold
			hold.Start(ctx, &store, 1)
			time.Sleep(renewInterval * 5 / 2)
			hold.Stop()
			return store.calls
		}
		require.Equal(t, 2, renewals(t.Context()))
		require.Zero(t, renewals(context.WithValue(t.Context(), outcome.PortKey{}, true)))
	})
}

type brokenRanges struct{ calls int }

func (b *brokenRanges) Range(context.Context, model.RangeOptions) (model.RangeResult, error) {
	b.calls++
	panic("broken")
}

func TestRenewalsKeepTheirPaceIfAWrapperPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var store brokenRanges
		var hold Hold
		hold.Start(t.Context(), &store, 1)
		time.Sleep(renewInterval * 5 / 2)
		hold.Stop()
		require.Equal(t, 2, store.calls)
	})
}
