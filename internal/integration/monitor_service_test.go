package integration_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// meteredStore is a cluster with the store acme on two of its three nodes.
type meteredStore struct {
	*kvtest.Cluster
	t  *testing.T
	db kv.DB
}

// sum adds up the series of acme on all nodes whose name and labels, in that order, match a pattern.
func (c meteredStore) sum(pattern string) (sum float64) {
	wanted := regexp.MustCompile("^ledgerkv_" + pattern)
	for _, series := range c.series() {
		if wanted.MatchString(series[1]) {
			value, err := strconv.ParseFloat(series[2], 64)
			require.NoError(c.t, err)
			sum += value
		}
	}
	return sum
}

var meteredSeries = regexp.MustCompile(`(?m)^(ledgerkv_(?:store_request|store_trans|job).*group="acme".*) (\S+)$`)

func (c meteredStore) series() (all [][]string) {
	for i := range c.Size() {
		page := httptest.NewRecorder()
		c.Host(i).Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		all = append(all, meteredSeries.FindAllStringSubmatch(page.Body.String(), -1)...)
	}
	return all
}

// onEveryPath runs a test for each way to reach a store.
func onEveryPath(t *testing.T, test func(*testing.T, meteredStore)) {
	type wrapper struct{ kv.DB }
	for name, open := range map[string]func(*testing.T, *kvtest.Cluster) kv.DB{
		"store":         func(_ *testing.T, c *kvtest.Cluster) kv.DB { return c.Host(1 - c.LeaderOf("acme")).Store("acme") },
		"local handle":  func(_ *testing.T, c *kvtest.Cluster) kv.DB { return c.Host(0).DB("acme") },
		"remote handle": func(_ *testing.T, c *kvtest.Cluster) kv.DB { return c.Host(2).DB("acme") },
		"client":        func(_ *testing.T, c *kvtest.Cluster) kv.DB { return c.ClientWith(client.Options{Group: "acme"}) },
		"wrapped session": func(t *testing.T, c *kvtest.Cluster) kv.DB {
			session, err := coord.NewSession(t.Context(), c.Client().DB("acme"), coord.SessionOptions{TTL: time.Hour})
			require.NoError(t, err)
			t.Cleanup(func() { _ = session.Close(context.Background()) })
			return &wrapper{session}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := meteredStore{Cluster: kvtest.New(t, 3), t: t}
				nodes := []string{string(c.ID(0)), string(c.ID(1))}
				_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "acme", Replicas: 2, Nodes: nodes})
				require.NoError(t, err)
				time.Sleep(5 * time.Second)
				require.Empty(t, c.series(), "an idle store")
				c.db = open(t, c.Cluster)
				test(t, c)
			})
		})
	}
}

func TestRequestsAndTransactionsCountOnceForTheirStore(t *testing.T) {
	onEveryPath(t, func(t *testing.T, c meteredStore) {
		ctx, key := t.Context(), []byte("k")
		_, err := c.db.Put(ctx, key, nil) // This opens a session, if the path has one.
		require.NoError(t, err)
		const reads, writes = `store_requests_total{access="read".*"ok"`, `store_requests_total{access="write".*"ok"`
		readsBefore, writesBefore := c.sum(reads), c.sum(writes)
		for range 3 {
			_, err = c.db.Put(ctx, key, nil)
			require.NoError(t, err)
			_, err = c.db.Get(ctx, key)
			require.NoError(t, err)
			_, err = c.db.Get(ctx, []byte("missing"))
			require.ErrorIs(t, err, kv.ErrNotFound)
		}
		_, err = c.db.GetWith(ctx, key, kv.GetOptions{Revision: 1 << 40})
		require.ErrorIs(t, err, kv.ErrFutureRevision)
		require.Equal(t, readsBefore+6, c.sum(reads))
		require.Equal(t, writesBefore+3, c.sum(writes))
		require.EqualValues(t, 1, c.sum(`store_requests_total.*"(refused|failed)"`))
		require.Positive(t, c.sum(`store_request_seconds_count{access="read"`))
		require.Positive(t, c.sum(`store_request_seconds_count{access="write"`))

		const committed = `store_transactions_total.*"committed"`
		before, calls := c.sum(committed), 0
		require.NoError(t, kv.Update(ctx, c.db, func(tx *kv.Tx) error {
			_, err := tx.Get(key)
			tx.Put(key, []byte("mine"))
			calls++
			if calls <= 2 && err == nil {
				_, err = c.Host(0).Store("acme").Put(ctx, key, nil)
			}
			return err
		}))
		require.Equal(t, before+1, c.sum(committed))
		require.EqualValues(t, calls-1, c.sum(`store_transactions_total.*"conflict"`))
		_, err = c.db.Txn(ctx, model.Do(model.Add(key, 1)))
		require.ErrorIs(t, err, model.ErrBadCounter)
		require.EqualValues(t, 1, c.sum(`store_transactions_total.*"failed"`))

		require.NoError(t, c.Host(0).DropGroup(ctx, "acme"))
		time.Sleep(5 * time.Second)
		require.Empty(t, c.series(), "a dropped store")
	})
}

func TestJobsCountOnceForTheirStore(t *testing.T) {
	onEveryPath(t, func(t *testing.T, c meteredStore) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		refusesInvalidReports(t, c)
		jobs := stream.New[string]("jobs")
		require.NoError(t, kv.Update(ctx, c.db, func(tx *kv.Tx) error {
			for _, job := range []string{"ok", "fail", "snooze"} {
				jobs.Append(tx, job)
			}
			return nil
		}))
		time.Sleep(10 * time.Second)
		running.Go(func() {
			_ = jobs.Work(ctx, c.db, "mail", stream.WorkOptions{}, func(_ context.Context, job stream.Job[string]) error {
				time.Sleep(2 * time.Second)
				switch {
				case job.Value == "fail" && job.Attempt == 1:
					return errors.New("no luck")
				case job.Value == "snooze":
					return stream.Snooze(time.Hour)
				}
				return nil
			})
		})
		running.Go(func() {
			opts := stream.Options{MaxAttempts: 2, OnFailure: stream.Skip}
			_ = stream.ConsumeWith(ctx, c.db, "jobs", "index", opts, func(_ *kv.Tx, m stream.Message) error {
				if m.Offset == 1 {
					return errors.New("no luck")
				}
				return nil
			})
		})
		for range 2 {
			running.Go(func() {
				_ = stream.New[int]("ticks").Periodic(ctx, c.db, "mail", stream.Every(5*time.Second),
					func(time.Time) int { return 0 })
			})
		}
		time.Sleep(12 * time.Second)

		count := func(consumer, outcome string) int {
			return int(c.sum(`jobs_total{consumer="` + consumer + `".*outcome="` + outcome + `"`))
		}
		require.Equal(t, []int{2, 1, 1}, []int{count("mail", "ok"), count("mail", "failed"), count("mail", "snoozed")})
		require.InDelta(t, 4*2, c.sum(`job_run_seconds_sum{consumer="mail"`), 0.01)
		require.InDelta(t, 3*10, c.sum(`job_wait_seconds_sum{consumer="mail"`), 2, "a retry waits only from when it is due")
		require.Equal(t, []int{2, 2}, []int{count("index", "ok"), count("index", "failed")})
		require.InDelta(t, 4*10, c.sum(`job_wait_seconds_sum{consumer="index"`), 4)

		cancel()
		running.Wait()
		ticks, err := c.db.ReadStream(t.Context(), "ticks", kv.StreamReadOptions{})
		require.NoError(t, err)
		require.Len(t, ticks.Messages, count("periodic/mail", "ok"))
		require.Zero(t, count(".*", "interrupted"))
	})
}

func refusesInvalidReports(t *testing.T, c meteredStore) {
	ok := model.JobRun{Outcome: "ok", Jobs: 1}
	for problem, report := range map[string]model.JobReport{
		"stream":   {Consumer: "c", Runs: []model.JobRun{ok}},
		"consumer": {Stream: "s", Consumer: "(other)", Runs: []model.JobRun{ok}},
		"runs":     {Stream: "s", Consumer: "c", Runs: make([]model.JobRun, 4097)},
		"outcome":  {Stream: "s", Consumer: "c", Runs: []model.JobRun{ok, {Outcome: "fine", Jobs: 1}}},
		"jobs":     {Stream: "s", Consumer: "c", Runs: []model.JobRun{{Outcome: "ok"}}},
		"times":    {Stream: "s", Consumer: "c", Runs: []model.JobRun{{Outcome: "ok", Jobs: 1, Ran: -1}}},
	} {
		require.ErrorContains(t, c.db.ReportJobs(t.Context(), report), problem)
	}
	require.Zero(t, c.sum("job"))
}
