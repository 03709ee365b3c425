package remote

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/throttle"
)

func TestThrottlingIsReportedWhileTheClientRetries(t *testing.T) {
	var refusals atomic.Int64
	ctx := throttle.OnRefused(t.Context(), func() { refusals.Add(1) })
	storage := scripted(t, refuse(503, "SlowDown"), refuse(429, "TooManyRequests"), respond("content"))
	_, err := storage.Get(ctx, "data/a")
	require.NoError(t, err)
	require.EqualValues(t, 2, refusals.Load())
}

func TestAListingReportsItsProgress(t *testing.T) {
	var reports int
	ctx := throttle.OnProgress(t.Context(), func() { reports++ })
	_, err := scripted(t, page(t, "", "2", "data/a"), page(t, "2", "", "data/b")).List(ctx, "data")
	require.NoError(t, err)
	require.Equal(t, 2, reports)
}
