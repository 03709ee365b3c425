package integration_test

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestScrapesShareAStalledScanAndWaitOnlyASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, scans, resume := kvtest.New(t, 1), make(chan struct{}, 3), make(chan struct{})
		host := cluster.Host(cluster.Leader())
		handler := host.Handler()
		scrape := func() string {
			page := httptest.NewRecorder()
			handler.ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
			return page.Body.String()
		}
		monitor.BeforeConsumerScan(host.Collector().(*monitor.Monitor), func() {
			scans <- struct{}{}
			<-resume
		})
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
