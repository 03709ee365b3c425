package monitor

import (
	"fmt"
	"math"
	"net/http/httptest"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// withStores returns a monitor of the stores s1, s2 and so on, and their meters.
func withStores(t *testing.T, stores int) (m *Monitor, meters []*Meter) {
	m = New(Options{ID: "n1"})
	t.Cleanup(m.Close)
	for i := 1; i <= stores; i++ {
		m.SetGroup(Group{ID: node.GroupID(i), Name: fmt.Sprint("s", i)})
		meters = append(meters, m.NewMeter(node.GroupID(i)))
	}
	return m, meters
}

var meteredSeries = regexp.MustCompile(`(?m)^ledgerkv_((?:store_request|store_transactions|job).*) (\S+)$`)

// metered scrapes the series of the meters, without their prefix.
func metered(t *testing.T, m *Monitor) map[string]float64 {
	page := httptest.NewRecorder()
	m.Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	require.Equal(t, 200, page.Code)
	all := map[string]float64{}
	for _, line := range meteredSeries.FindAllStringSubmatch(page.Body.String(), -1) {
		value, err := strconv.ParseFloat(line[2], 64)
		require.NoError(t, err)
		all[line[1]] = value
	}
	return all
}

// total adds up the series that match a pattern.
func total(all map[string]float64, pattern string) (sum float64) {
	matches := regexp.MustCompile(pattern).MatchString
	for series, value := range all {
		if matches(series) {
			sum += value
		}
	}
	return sum
}

func readFor(meter *Meter, d time.Duration) {
	var r Reading
	meter.Begin(&r, Reads)
	time.Sleep(d)
	meter.End(&r, rpc.CodeOK, false)
}

func oneJob(consumer string) model.JobReport {
	return model.JobReport{Stream: "s", Consumer: consumer, Runs: []model.JobRun{{Outcome: "ok", Jobs: 1}}}
}

func TestAThousandStoresHaveALimitedNumberOfSeries(t *testing.T) {
	const limit = 13_070 // as in docs/reference/limits.md
	m, meters := withStores(t, 1000)
	require.Empty(t, m.replicas.usage(), "idle stores")
	for _, meter := range meters {
		readFor(meter, 0)
		meter.Transaction(Committed)
	}
	for i := range 5 {
		for _, meter := range meters {
			meter.Jobs(oneJob(fmt.Sprint("c", i)))
		}
	}
	all := metered(t, m)
	t.Log(len(all), "series")
	require.LessOrEqual(t, len(all), limit)
	require.EqualValues(t, 1000, total(all, `^store_requests_total`))
	require.EqualValues(t, 900, total(all, `^store_transactions_total.*group="\(other\)"`))
	require.EqualValues(t, 5000, total(all, `^jobs_total`))
	require.EqualValues(t, 5, total(all, `^jobs_total.*group="s1"`))
}

func TestDroppedAndIdleStoresMakeRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, meters := withStores(t, maxMeteredStores+2)
		for _, meter := range meters {
			meter.Jobs(oneJob("a"))
			meter.Jobs(oneJob("b"))
		}
		m.RemoveGroup(1)
		readFor(meters[0], 0) // A late call must not take the place again.
		require.Zero(t, total(metered(t, m), `group="s1"`))
		meters[maxMeteredStores].Jobs(oneJob("a"))
		require.EqualValues(t, 1, total(metered(t, m), `^jobs_total.*consumer="a".*group="s101"`))

		m.SetGroup(Group{ID: 999, Name: "s2"})
		require.Zero(t, total(metered(t, m), `group="s2"`), "a new store of the name")

		time.Sleep(keepIdle)
		readFor(meters[2], 0)
		all := metered(t, m)
		require.EqualValues(t, 1, total(all, `^store_requests_total.*group="s3"`))
		for series := range all {
			require.Regexp(t, `^store_.*group="s3"`, series)
		}
		require.Equal(t, accounts{stores: 1}, m.replicas.accounts)
		readFor(meters[3], 0)
		require.EqualValues(t, 1, total(metered(t, m), `^store_requests_total.*group="s4"`))
	})
}

func TestSamplingKeepsCountsExactAndLatenciesInProportion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, meters := withStores(t, 1)
		for range 100 {
			readFor(meters[0], 20*time.Millisecond)
		}
		require.EqualValues(t, 100, total(metered(t, m), `^store_request_seconds_count`), "all rare calls are timed")

		const callers, each = 4, 25_000
		var calls sync.WaitGroup
		for range callers {
			calls.Go(func() {
				for range each {
					readFor(meters[0], 0)
				}
			})
		}
		calls.Wait()
		all := metered(t, m)
		require.EqualValues(t, 100+callers*each, total(all, `^store_requests_total`))
		require.InEpsilon(t, callers*each, total(all, `^store_request_seconds_bucket.*le="1e-06"`), 0.025)
	})
}

func TestCountingACallAllocatesNothing(t *testing.T) {
	_, meters := withStores(t, 1)
	require.Zero(t, testing.AllocsPerRun(1000, func() {
		readFor(meters[0], 0)
		meters[0].Transaction(Committed)
	}))
}

func TestTheWaitsOfALargeBacklogDoNotOverflow(t *testing.T) {
	m, meters := withStores(t, 1)
	const wait = 30 * 24 * time.Hour
	report := oneJob("c")
	report.Runs[0] = model.JobRun{Outcome: "ok", Jobs: 10_000, Waited: wait}
	meters[0].Jobs(report)
	require.Greater(t, 10_000*float64(wait), float64(math.MaxUint64))
	require.Equal(t, 10_000*wait.Seconds(), total(metered(t, m), `^job_wait_seconds_sum`))
}

func TestAnUntimedCallCountsForItsStoreAndItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, meters := withStores(t, 1)
		var untimed uint64
		for range 1000 {
			var r Reading
			meters[0].Begin(&r, Reads)
			if r.Untimed() {
				untimed++
				m.Served(rpc.VerbGet, &r)
			} else {
				meters[0].End(&r, rpc.CodeOK, false)
			}
		}
		require.Greater(t, untimed, uint64(900))
		require.Equal(t, untimed, m.Answered())
		require.EqualValues(t, 1000, total(metered(t, m), `^store_requests_total`))
	})
}
