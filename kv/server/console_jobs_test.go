package server_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

const jobsPage = "/console/jobs?name=s&consumer=w"

// addPausedWorkers adds the consumer w of the stream s, with one job that has failed.
func addPausedWorkers(t *testing.T, s *site) {
	s.apply(model.Append("s", []byte("<i>body")))
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		opts := stream.WorkOptions{Backoff: func(int) time.Duration { return time.Hour }}
		ended <- stream.New[[]byte]("s").Work(ctx, s.store, "w", opts, func(context.Context, stream.Job[[]byte]) error {
			return errors.New("<u>error")
		})
	}()
	require.Eventually(t, func() bool {
		return strings.Contains(s.request(jobsPage, nil).Body.String(), "<td>retrying")
	}, time.Minute, 20*time.Millisecond)
	stop()
	<-ended
	require.NoError(t, stream.Pause(t.Context(), s.store, "s", "w"))
}

func TestJobsAreBoundedAndInert(t *testing.T) {
	s := newSite(t)
	addPausedWorkers(t, s)
	page := s.get(http.StatusOK, jobsPage)
	require.Regexp(t, `&lt;u&gt;error.*&lt;i&gt;body`, page)
	require.Contains(t, page, ">paused<")
	require.NotContains(t, page, "ledgerkv stream jobs")
	require.Regexp(t, `/console/jobs\?consumer=w.*>paused<`, s.get(http.StatusOK, "/console/consumers?name=s"))

	s.apply(slices.Repeat([]model.Op{model.Append("s", nil)}, 120)...)
	page = s.get(http.StatusOK, jobsPage+"&state=waiting")
	require.Equal(t, 100, strings.Count(page, "<td>waiting"))
	require.NotContains(t, page, "<td>retrying")
	require.Contains(t, page, "ledgerkv stream jobs")
	require.Contains(t, s.get(http.StatusOK, jobsPage+"&state=running"), "No jobs")

	require.NoError(t, stream.Resume(t.Context(), s.store, "s", "w"))
	require.NotContains(t, s.get(http.StatusOK, jobsPage), ">paused<")
	require.NoError(t, stream.ResetConsumer(t.Context(), s.store, "s", "plain", 0))
	s.get(http.StatusNotFound, "/console/jobs?name=s&consumer=plain")
	s.get(http.StatusNotFound, "/console/jobs?name=s&consumer=typo")
	s.get(http.StatusBadRequest, jobsPage+"&state=dead")
}

func TestJobsNeedRightsToTheStreamAndTheConsumer(t *testing.T) {
	s := newSite(t)
	addPausedWorkers(t, s)
	s.addUsers("s", "@consumers/s@w/")
	s.get(http.StatusUnauthorized, jobsPage)
	s.signIn("alice", "alice-token")
	require.Contains(t, s.get(http.StatusOK, jobsPage), "&lt;i&gt;body")
	for _, prefixes := range [][]string{{"s"}, {"@consumers/"}, {"s", "@consumers/s@other/"}} {
		s.changeAccess(readRole(prefixes...))
		s.get(http.StatusForbidden, jobsPage)
	}
}

func TestTheLagOfPausedWorkersIsAMetric(t *testing.T) {
	s := newSite(t)
	addPausedWorkers(t, s)
	scrape := func() string {
		page := httptest.NewRecorder()
		s.host.Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		return page.Body.String()
	}
	const series = `ledgerkv_stream_consumer_paused_messages{consumer="w",group="kv"} `
	require.Contains(t, scrape(), series+"1\n")
	require.NoError(t, stream.Resume(t.Context(), s.store, "s", "w"))
	require.Contains(t, scrape(), series+"0\n")
}
