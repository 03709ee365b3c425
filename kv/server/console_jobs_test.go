package server_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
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
	s.get(http.StatusBadRequest, jobsPage+"&state=done")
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

// addDeadJobs adds the consumer w of the stream s, with n dead letters. It returns their IDs.
func addDeadJobs(t *testing.T, s *site, n int, failure string) (ids []string) {
	s.apply(slices.Repeat([]model.Op{model.Append("s", []byte("<i>body"))}, n)...)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		opts := stream.WorkOptions{MaxAttempts: 1, Logger: slog.New(slog.DiscardHandler)}
		ended <- stream.New[[]byte]("s").Work(ctx, s.store, "w", opts, func(context.Context, stream.Job[[]byte]) error {
			return errors.New(failure)
		})
	}()
	require.Eventually(t, func() bool {
		return strings.Contains(s.request(jobsPage, nil).Body.String(), fmt.Sprintf("dead %d<", n))
	}, time.Minute, 50*time.Millisecond)
	stop()
	<-ended
	for d, err := range stream.DeadLetters(t.Context(), s.store, "s", "w") {
		require.NoError(t, err)
		ids = append(ids, fmt.Sprint(d.ID))
	}
	return ids
}

func TestDeadLettersArePagedWithTheirErrors(t *testing.T) {
	s := newSite(t)
	padding := strings.Repeat("x", 600)
	ids := addDeadJobs(t, s, 105, padding+"<i>cause"+padding)
	require.Equal(t, ids, s.all(jobsPage, "id"))
	require.Equal(t, ids, s.all(jobsPage+"&state=dead", "id"))
	one := "/console/dead?name=s&consumer=w&id=" + ids[50]
	for _, address := range []string{jobsPage, one} {
		page := s.get(http.StatusOK, address)
		require.Regexp(t, padding+`&lt;i&gt;causex+</span>.*cut after 1 KiB(?s:.*)&lt;i&gt;body`, page)
		require.NotContains(t, page, "<i>")
		require.NotContains(t, page, "No jobs")
	}

	id, err := strconv.ParseUint(ids[50], 10, 64)
	require.NoError(t, err)
	require.NoError(t, stream.Discard(t.Context(), s.store, "s", "w", id))
	require.Contains(t, s.get(http.StatusNotFound, one), "has no dead letter "+ids[50])

	s.addUsers("s", "@consumers/s@w/")
	s.signIn("alice", "alice-token")
	first := "/console/dead?name=s&consumer=w&id=" + ids[0]
	require.Equal(t, "<i>body", s.get(http.StatusOK, first+"&download=1"))
	for _, prefixes := range [][]string{{"s"}, {"@consumers/"}} {
		s.changeAccess(readRole(prefixes...))
		s.get(http.StatusForbidden, first)
		s.get(http.StatusForbidden, jobsPage+"&state=dead")
	}
}

func TestAMissingStreamIsNamedWithItsStore(t *testing.T) {
	s := newSite(t)
	for _, page := range []string{"stream", "consumers", "jobs", "dead", "message"} {
		text := s.get(http.StatusNotFound, "/console/"+page+"?name=typo&consumer=w")
		require.Regexp(t, `Not found in kv.*stream`, text, page)
	}
	require.NoError(t, stream.ResetConsumer(t.Context(), s.store, "later", "early", 0))
	require.Regexp(t, `(?s)This stream does not exist.*early`, s.get(http.StatusOK, "/console/consumers?name=later"))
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
