package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/data"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestOperatorsSeeAndSteerJobs(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	c, err := client.Open(client.Options{Endpoints: strings.Split(s.endpoints, ",")})
	require.NoError(t, err)
	defer c.Close()
	args := func(verb string, more ...string) []string { return append([]string{"stream", verb, "q", "w"}, more...) }
	awaitJobs := func(part string) {
		eventually(t, "the jobs have "+part, func() bool { return strings.Contains(s.run(args("jobs")...).out, part) })
	}

	s.good("stream", "append", "q", "fails\x1b[2J", "follows", "--key", "k")
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		backoff := func(int) time.Duration { return time.Hour }
		opts := stream.WorkOptions{Instance: "one", Timeout: time.Hour, Backoff: backoff}
		ended <- stream.New[[]byte]("q").Work(ctx, c, "w", opts, func(ctx context.Context, j stream.Job[[]byte]) error {
			if string(j.Value) == "follows" {
				<-ctx.Done()
			}
			return errors.New("bad\nline")
		})
	}()
	defer func() {
		stop()
		<-ended
	}()

	awaitJobs("0\tretrying\t1\t")
	require.Regexp(t, `^0\tretrying\t1\t\S+Z\t-\t"bad\\nline"\t"fails\\x1b\[2J"\n$`,
		s.good(args("jobs", "--state", "retrying,delayed")...))
	require.Equal(t, "1\twaiting\t0\t-\t-\t-\tfollows\n", s.good(args("jobs", "--state", "waiting")...))
	limited := s.run(args("jobs", "--limit", "1", "-o", "json")...)
	var first data.JobJSON
	require.NoError(t, json.Unmarshal([]byte(limited.out), &first))
	require.Equal(t, "bad\nline", first.Error)
	require.Contains(t, limited.err, "there are more jobs")
	require.Empty(t, s.run(args("jobs", "--limit", "2")...).err)

	require.Equal(t, "retried 1\n", s.good(args("retry", "0", "0")...))
	awaitJobs("0\tretrying\t2\t")
	require.JSONEq(t, `{"canceled":1}`, s.good(args("cancel", "0", "-o", "json")...))
	awaitJobs("1\trunning\t0\t-\tone\t")
	partial := s.run(args("cancel", "1", "98", "99")...)
	require.Equal(t, cli.ExitNotFound, partial.status)
	require.Regexp(t, `offset 98, 99: .*; canceled 1 of 3`, partial.err)
	eventually(t, "the other job is canceled", func() bool { return s.good(args("jobs")...) == "" })

	require.Equal(t, "paused\n", s.good(args("pause")...))
	require.Regexp(t, `PAUSED +ERROR\n.* yes +-\n`, s.good("stream", "consumers"))
	require.Contains(t, s.good("stream", "consumers", "-o", "json"), `"paused": true`)
	s.good("stream", "append", "q", "later")
	awaitJobs("2\twaiting\t")
	require.JSONEq(t, `{"paused":false}`, s.good(args("resume", "-o", "json")...))
	require.Contains(t, s.good("stream", "consumers", "-o", "json"), `"paused": false`)
	awaitJobs("2\tretrying\t")

	s.good("stream", "append", "q", "\x81\xa2To\xa3ann", "--key", "k")
	awaitJobs("3\tretrying\t")
	require.Contains(t, s.good(args("jobs", "--msgpack")...), `{"To":"ann"}`)
	require.Contains(t, s.good("stream", "tail", "q", "--follow=false", "--msgpack"), `{"To":"ann"}`)
	require.Regexp(t, `^OFFSET +STATE .* KEY +BODY\n2 .* - +later\n3 .* k +\{"To":"ann"\}\n$`,
		s.onTerminal(args("jobs")...))
	require.Equal(t, s.good(args("jobs")...), s.onTerminal(args("jobs", "-o", "text")...))
	require.Regexp(t, `^ID +OFFSET .* KEY +BODY\n$`, s.onTerminal(args("dead")...))
	s.checkPeriodicJobsAreListed(c)
	s.checkAPausedStoreIsShownAndResumed()

	for _, wrong := range [][]string{args("jobs", "--state", "dead"), args("retry"), args("cancel", "x")} {
		require.Equal(t, cli.ExitMisuse, s.run(wrong...).status, wrong)
	}
	s.good("stream", "seek", "q", "plain", "0")
	for _, verb := range [][]string{{"jobs"}, {"pause"}, {"resume"}, {"retry", "0"}, {"cancel", "0"}} {
		on := func(consumer string) []string { return append([]string{"stream", verb[0], "q", consumer}, verb[1:]...) }
		require.Equal(t, cli.ExitNotFound, s.run(on("typo")...).status, verb)
		require.Contains(t, s.run(on("plain")...).err, "only the workers", verb)
	}
}

// checkAPausedStoreIsShownAndResumed needs the workers "w" of the stream "q".
func (s session) checkAPausedStoreIsShownAndResumed() {
	const hint = "paused until: ledgerkv stream resume --all --group kv --endpoints "
	s.good("put", "@consumers/%paused", "")
	require.Contains(s.t, s.good("stream", "consumers"), hint)
	require.Contains(s.t, s.good("stream", "consumers", "-o", "json"), `"paused": true`)
	require.Contains(s.t, s.good("stream", "periodic"), hint)
	require.Contains(s.t, s.good("stream", "resume", "q", "w"), hint)
	for _, wrong := range [][]string{{}, {"q"}, {"q", "w", "--all"}} {
		require.Equal(s.t, cli.ExitMisuse, s.run(append([]string{"stream", "resume"}, wrong...)...).status, wrong)
	}
	require.Equal(s.t, "resumed\n", s.good("stream", "resume", "--all"))
	require.Equal(s.t, "the store kv was not paused\n", s.good("stream", "resume", "--all"))
	require.NotContains(s.t, s.good("stream", "consumers"), "paused")
}

// onTerminal is like good, with a terminal as the output.
func (s session) onTerminal(args ...string) string {
	var screen, errs strings.Builder
	args = append(args, "--endpoints", s.endpoints, "--timeout", patience.String())
	status := program().Run(s.t.Context(), args, cli.Streams{Out: &output.Terminal{File: &screen}, Err: &errs})
	require.Zero(s.t, status, errs.String())
	return screen.String()
}

// singleTick is a schedule with one tick.
type singleTick struct{ at time.Time }

func (s singleTick) Next(t time.Time) time.Time {
	if t.Before(s.at) {
		return s.at
	}
	return time.Time{}
}

func (s session) checkPeriodicJobsAreListed(c *client.Client) {
	require.JSONEq(s.t, `{"periodic":[]}`, s.good("stream", "periodic", "-o", "json"))
	s.good("put", "@consumers/a%40b%periodic@once/tick", "2020-01-01T00:00:00Z")
	s.good("put", "@consumers/q%periodic@damaged/tick", "soon")
	require.Regexp(s.t, `^STREAM +JOB +LAST +NEXT +ERROR\na@b +once +- +- +-\nq +damaged +- +- +expected a time.*\n$`,
		s.good("stream", "periodic"))
	schedule := singleTick{time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC)}
	require.NoError(s.t, stream.New[string]("a@b").Periodic(s.t.Context(), c, "once", schedule, time.Time.String))
	require.JSONEq(s.t, `{"periodic":[{"stream":"a@b","name":"once","last_tick":"2020-01-02T00:00:00Z"}]}`,
		s.good("stream", "periodic", "a@b", "-o", "json"))
}
