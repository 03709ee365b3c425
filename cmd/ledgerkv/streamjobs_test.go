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
	require.Equal(t, cli.ExitNotFound, s.run(args("cancel", "1", "99")...).status)
	eventually(t, "the other job is canceled", func() bool { return s.good(args("jobs")...) == "" })

	require.Equal(t, "paused\n", s.good(args("pause")...))
	require.Regexp(t, `PAUSED +ERROR\n.* yes +-\n`, s.good("stream", "consumers"))
	require.Contains(t, s.good("stream", "consumers", "-o", "json"), `"paused": true`)
	s.good("stream", "append", "q", "later")
	awaitJobs("2\twaiting\t")
	require.JSONEq(t, `{"paused":false}`, s.good(args("resume", "-o", "json")...))
	require.Contains(t, s.good("stream", "consumers", "-o", "json"), `"paused": false`)
	awaitJobs("2\tretrying\t")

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
