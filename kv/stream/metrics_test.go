package stream_test

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// The pattern also checks that the group is the only label.
var consumerSeries = regexp.MustCompile(`(?m)^ledgerkv_stream_(consumer\w+)\{group="[^"]*"\} (\d+)$`)

// scrape returns the metrics of consumers, by the end of their names.
func scrape(t *testing.T, host *kv.Host) map[string]uint64 {
	page, found := httptest.NewRecorder(), map[string]uint64{}
	host.Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	require.Contains(t, page.Body.String(), "ledgerkv_node_info")
	for _, m := range consumerSeries.FindAllStringSubmatch(page.Body.String(), -1) {
		require.NotContains(t, found, m[1], "only the store has a series")
		found[m[1]], _ = strconv.ParseUint(m[2], 10, 64)
	}
	return found
}

func gauges(count, maxLag, failing, truncated uint64) map[string]uint64 {
	return map[string]uint64{
		"consumers": count, "consumer_max_lag_messages": maxLag,
		"consumers_failing": failing, "consumers_truncated": truncated,
	}
}

// requireGauges checks both the metrics and the list of consumers.
func (f fixture) requireGauges(count, maxLag, failed uint64) {
	f.Helper()
	listed := gauges(0, 0, 0, 0)
	for _, c := range f.consumers("") {
		listed["consumers"]++
		listed["consumer_max_lag_messages"] = max(listed["consumer_max_lag_messages"], c.Lag)
		if failing(c) {
			listed["consumers_failing"]++
		}
	}
	require.Equal(f, gauges(count, maxLag, failed, 0), listed)
	require.Equal(f, listed, scrape(f.T, f.db.(*kv.Store).Host()))
}

func (f fixture) put(key, value string) {
	f.Helper()
	_, err := f.db.Put(f.ctx, []byte(key), []byte(value))
	require.NoError(f, err)
}

func TestMetricsAgreeWithTheListOfConsumers(t *testing.T) {
	embedded(t, func(f fixture) {
		f.requireGauges(0, 0, 0)
		f.publish("a", "bad", "c")
		stop := f.start(stream.Options{}, failOn("bad"))
		f.await(func(c stream.ConsumerInfo) bool { return c.Offset == 1 && failing(c) })
		f.requireGauges(1, 2, 1)
		stop()
		require.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", 2))
		f.requireGauges(1, 1, 0)
		f.expire()
		f.requireGauges(1, 1, 1)
		require.NoError(f, f.db.Stream("in").Delete(f.ctx))
		f.requireGauges(1, 0, 1)
		f.publish("x", "y", "z")
		f.requireGauges(1, 3, 1)
		require.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", 3))
		f.requireGauges(1, 0, 0)

		const escaped = "a@b/%40"
		require.NoError(f, stream.ResetConsumer(f.ctx, f.db, escaped, "early", 0))
		f.requireGauges(2, 0, 0)
		_, err := f.db.Stream(escaped).AppendMessage(f.ctx, kv.Message{Body: []byte("m")})
		require.NoError(f, err)
		f.requireGauges(2, 1, 0)

		for _, key := range []string{"other", "in@/offset", "in@c/x/offset", "\xff@c/offset"} {
			f.put("@consumers/"+key, "{}")
		}
		f.requireGauges(2, 1, 0)
		f.put("@consumers/in@invalid/offset", "{}")
		f.requireGauges(3, 3, 1)
	})
}

func TestAScrapeReadsALimitedNumberOfKeysAndBytes(t *testing.T) {
	embedded(t, func(f fixture) {
		host := f.db.(*kv.Store).Host()
		for batch := range 10 {
			require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
				for i := range 1000 {
					tx.Put(fmt.Appendf(nil, "@consumers/in@c%d-%d/offset", batch, i), []byte(`{"offset":0}`))
				}
				return nil
			}))
		}
		require.Equal(f, gauges(10_000, 0, 0, 0), scrape(f.T, host))
		require.Equal(f, 101*4, f.requireMessageGauges("(other)", `lag"} 0`))
		f.put("@consumers/in@last/offset", "{}")
		require.Equal(f, gauges(10_000, 0, 0, 1), scrape(f.T, host))

		for i := range 21 { // These sort first, and 20 of them fit.
			f.put(fmt.Sprintf("@consumers/a@c%d/offset", i), strings.Repeat("x", 200_000))
		}
		require.Equal(f, gauges(20, 0, 20, 1), scrape(f.T, host))
	})
}

func TestAScrapeNeedsNoQuorumAndOmitsAStoreThatIsNotServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		leader := cluster.Leader()
		f, host := fixture{t, t.Context(), cluster.Store(leader)}, cluster.Host(leader)
		f.publish("a")
		require.NoError(t, stream.ResetConsumer(f.ctx, f.db, "in", "c", 0))
		cluster.Isolate(leader)
		start := time.Now()
		require.Equal(t, gauges(1, 1, 0, 0), scrape(t, host))
		require.Zero(t, time.Since(start))

		time.Sleep(time.Minute)
		start = time.Now()
		require.Empty(t, scrape(t, host), "the replica is behind")
		require.Zero(t, time.Since(start))
		cluster.Stop(leader)
		require.Empty(t, scrape(t, host))
	})
}

// requireMessageGauges checks the ends of a consumer's lines, and returns the number of all consumers' lines.
func (f fixture) requireMessageGauges(consumer string, ends ...string) int {
	f.Helper()
	const family = "ledgerkv_stream_consumer_messages{"
	page := httptest.NewRecorder()
	f.db.(*kv.Store).Host().Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	for _, end := range ends {
		require.Contains(f, page.Body.String(), family+`consumer="`+consumer+`",group="kv",state="`+end+"\n")
	}
	return strings.Count(page.Body.String(), family)
}
