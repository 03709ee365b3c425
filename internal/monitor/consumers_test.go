package monitor_test

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/monitor"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// This test replaces a global, so it must not be parallel.
func TestScrapesShareAStalledScanAndWaitOnlyASecond(t *testing.T) {
	summarize := monitor.SummarizeConsumers
	defer func() { monitor.SummarizeConsumers = summarize }()
	synctest.Test(t, func(t *testing.T) {
		cluster, scans, resume := kvtest.New(t, 1), make(chan struct{}, 3), make(chan struct{})
		handler := cluster.Host(cluster.Leader()).Handler()
		scrape := func() string {
			page := httptest.NewRecorder()
			handler.ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
			return page.Body.String()
		}
		monitor.SummarizeConsumers = func(m *kvmachine.Machine) (monitor.ConsumerSummary, error) {
			scans <- struct{}{}
			<-resume
			return summarize(m)
		}
		for range 2 {
			start := time.Now()
			page := scrape()
			require.Equal(t, time.Second, time.Since(start))
			require.Contains(t, page, "ledgerkv_streams{")
			require.NotContains(t, page, "ledgerkv_stream_consumer")
		}
		require.Len(t, scans, 1)
		close(resume)
		require.Contains(t, scrape(), "ledgerkv_stream_consumers{")
	})
}
