package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/data"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestStreamVerbs(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	c, err := client.Open(client.Options{Endpoints: strings.Split(s.endpoints, ",")})
	require.NoError(t, err)
	defer c.Close()
	s.checkAppendAndTail()
	s.checkStreamTxn()
	s.checkRetention()
	s.checkConsumers(c)
	s.checkSharedKeysAreReported()
	s.checkLongList(c)
	s.checkTrim()
	s.checkDeadLetters(c)

	follower := start(t, "stream", "tail", "later", "--endpoints", s.endpoints)
	s.good("stream", "append", "later", "first")
	follower.line(t, "0\tfirst")
	require.Contains(t, s.good("stream", "delete", "later"), "deleted 1, ")
	require.Equal(t, cli.ExitNotFound, follower.end(t))
	require.Contains(t, s.good("stream", "delete", "later"), "deleted 0, ")

	for _, args := range [][]string{{"info", "later"}, {"tail", "later", "--follow=false"}, {"retention", "later"}} {
		r := s.run(append([]string{"stream"}, args...)...)
		require.Equal(t, cli.ExitNotFound, r.status, args)
		require.Contains(t, r.err, `stream "later": the stream does not exist`)
	}
	for _, args := range [][]string{
		{"append", "", "x"}, {"append", "s", "x", "--header", "no-value"}, {"delete", ""},
		{"tail", "s", "--from", "1", "--since", "1h"}, {"tail", "s", "--since", "yesterday"},
		{"retention"}, {"retention", "s", "--default"}, {"retention", "s", "--unlimited", "--keep-for", "1h"},
		{"trim", "s", "end"}, {"resend", "s", "c"}, {"resend", "s", "c", "x"}, {"discard", "s", "c", "1", "--all"},
		{"seek", "s", "c", "end"}, {"append", "s", "-", "x", "-"},
	} {
		require.Equal(t, cli.ExitMisuse, s.run(append([]string{"stream"}, args...)...).status, args)
	}
}

func (s session) checkAppendAndTail() {
	t := s.t
	tail := func(more ...string) string {
		return s.good(append([]string{"stream", "tail", "s", "--follow=false"}, more...)...)
	}
	require.Equal(t, "offset 0, revision 1\noffset 1, revision 1\n", s.good("stream", "append", "s", "plain", ""))
	r := s.runIn("\x1b[2J\n\xff", "stream", "append", "s", "-", "--key", "k", "--header", "a=1,2", "--header", "a=\xff",
		"-o", "json")
	require.Equal(t, `{"offset":2,"revision":2}`+"\n", r.out)
	require.Equal(t, "0\tplain\n1\t\"\"\n2\t\"\\x1b[2J\\n\\xff\"\n", tail())

	printed := tail("--from", "2", "-o", "json")
	require.Contains(t, printed, `"key":"k","headers":[{"name":"a","value":"1,2"},{"name":"a","value_base64":"/w=="}],`+
		`"body_base64":"G1sySgr/"}`)
	var message data.MessageJSON
	require.NoError(t, json.Unmarshal([]byte(printed), &message))
	require.Contains(t, tail("--since", message.Time.Format(time.RFC3339Nano), "-o", "json"), printed)
	require.Empty(t, tail("--since", "9999-01-01T00:00:00Z"))
	require.Empty(t, tail("--from", "3"))

	s.good(append([]string{"stream", "append", "s"}, strings.Split("abcdefghi", "")...)...)
	require.True(t, strings.HasPrefix(tail(), "2\t"), "the last ten")
	require.Equal(t, "0\tplain\n", tail("--all", "--count", "1"))
	require.Equal(t, "0\tplain\n", s.good("stream", "tail", "s", "--from", "0", "--count", "1"))
}

func (s session) checkStreamTxn() {
	const script = "if offset s = 12\nthen put k v\nthen append s \"one more\"\n"
	require.Equal(s.t, "then, revision 4\nput\nappend\t12\n", s.runIn(script, "txn").out)
	require.Equal(s.t, cli.ExitUnequal, s.runIn(script, "txn").status)
	require.Equal(s.t, "12\tone more\n", s.good("stream", "tail", "s", "--from", "12", "--follow=false"))
	require.Contains(s.t, s.runIn("then append other x", "txn", "-o", "json").out, `"offset": 0`)
}

func (s session) checkRetention() {
	t := s.t
	require.Equal(t, "unlimited\n", s.good("stream", "retention", "--default"))
	s.good("stream", "retention", "--default", "--keep-for", "2d")
	require.Equal(t, "48h0m0s\n", s.good("stream", "retention", "--default"))
	s.good("stream", "append", "short", "x")
	require.JSONEq(t, `{"keep_for_seconds":172800,"keep_bytes":0}`, s.good("stream", "retention", "short", "-o", "json"))
	require.Equal(t, "1h0m0s or 1 KiB\n",
		s.good("stream", "retention", "short", "--keep-for", "1h", "--keep-bytes", "1KiB"))

	eventually(t, "retention removes the first message", func() bool {
		s.good("stream", "append", "short", strings.Repeat("x", 2000))
		var info data.StreamJSON
		require.NoError(t, json.Unmarshal([]byte(s.good("stream", "info", "short", "-o", "json")), &info))
		return info.First > 0
	})
	r := s.run("stream", "tail", "short", "--from", "0")
	require.Equal(t, cli.ExitNotFound, r.status)
	require.Contains(t, r.err, "offset 0 was removed by retention; the first offset is")
	require.Equal(t, "unlimited\n", s.good("stream", "retention", "short", "--unlimited"))
}

func (s session) checkConsumers(c *client.Client) {
	t := s.t
	require.Contains(t, s.run("stream", "seek", "s", "billing", "2").err, "creating it")
	require.Equal(t, "offset 3\n", s.good("stream", "seek", "s", "billing", "3"))
	require.Regexp(t, `\ns +billing +3 +10 +0 +0 +- +-\n`, s.good("stream", "consumers"))

	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- stream.Consume(ctx, c, "s", "billing", func(*client.Tx, model.Message) error {
			return errors.New("bad\x1b[2J\nline")
		})
	}()
	eventually(t, "the error is listed, quoted", func() bool {
		return strings.Contains(s.good("stream", "consumers", "s"), `bad\x1b[2J\nline`)
	})
	require.Contains(t, s.run("stream", "forget", "s", "billing").err, "the consumer is running")
	stop()
	require.ErrorIs(t, <-ended, context.Canceled)
	eventually(t, "the consumer is deleted", func() bool {
		return s.run("stream", "forget", "s", "billing").status == 0
	})
	require.Equal(t, cli.ExitNotFound, s.run("stream", "forget", "s", "billing").status)
	require.JSONEq(t, `{"consumers":[]}`, s.good("stream", "consumers", "-o", "json"))
}

// checkLongList lists more streams than fit into a page.
func (s session) checkLongList(c *client.Client) {
	var ops []model.Op
	for i := range 1001 {
		ops = append(ops, client.Append(fmt.Sprintf("many/%04d\u202e", i), nil))
	}
	_, err := c.Txn(s.t.Context(), client.Do(ops...))
	require.NoError(s.t, err)
	listed := s.good("stream", "list", "many/")
	require.Equal(s.t, 1+1001, strings.Count(listed, "\n"))
	require.Regexp(s.t, `\n"many/1000\\u202e" +0 +1 +1 +\d+ B +48h0m0s\n$`, listed)
}

func (s session) checkTrim() {
	t := s.t
	require.Contains(t, s.good("stream", "trim", "s", "2"), "removed 2, revision ")
	require.Contains(t, s.good("stream", "trim", "s", "5", "-o", "json"), `"removed": 3`)
	require.Contains(t, s.run("stream", "trim", "s", "14").err, "expected at most 13")
	require.Equal(t, cli.ExitNotFound, s.run("stream", "trim", "typo", "1").status)
	require.Equal(t, "until consumed\n", s.good("stream", "retention", "s", "--remove-consumed"))
	require.Contains(t, s.good("stream", "info", "s", "-o", "json"), `"remove_consumed": true`)
}

func (s session) checkDeadLetters(c *client.Client) {
	t := s.t
	s.good("stream", "append", "jobs", "a", "b", "c")
	ctx, stop := context.WithCancel(t.Context())
	var calls atomic.Int32
	ended := make(chan error, 1)
	go func() {
		ended <- stream.New[[]byte]("jobs").Work(ctx, c, "w", stream.WorkOptions{MaxAttempts: 1},
			func(context.Context, stream.Job[[]byte]) error {
				if calls.Add(1) <= 3 {
					return errors.New("bad\nline")
				}
				return nil
			})
	}()
	eventually(t, "all are dead", func() bool {
		return strings.Contains(s.good("stream", "consumers", "jobs", "-o", "json"), `"dead": 3`)
	})
	require.Regexp(t, `DEAD +ERROR\n.* 0 +0 +3 +-\n`, s.good("stream", "consumers", "jobs"))
	require.Regexp(t, `\d\t2\t1\t\S+\t"bad\\nline"\tc\n`, s.good("stream", "dead", "jobs", "w"))
	var first data.DeadLetterJSON
	listed := s.good("stream", "dead", "jobs", "w", "-o", "json")
	require.NoError(t, json.NewDecoder(strings.NewReader(listed)).Decode(&first))
	require.Equal(t, "discarded 1\n", s.good("stream", "discard", "jobs", "w", fmt.Sprint(first.ID)))
	require.Equal(t, cli.ExitNotFound, s.run("stream", "resend", "jobs", "w", fmt.Sprint(first.ID)).status)
	require.Equal(t, cli.ExitNotFound, s.run("stream", "dead", "jobs", "typo").status)
	require.Equal(t, "resent 2\n", s.good("stream", "resend", "jobs", "w", "--all"))
	eventually(t, "they are handled", func() bool { return calls.Load() == 5 })
	require.Equal(t, "resent 0\n", s.good("stream", "resend", "jobs", "w", "--all"))

	calls.Store(1) // Two more jobs fail.
	s.good("stream", "append", "jobs", "d", "\x81\xa2To\xa3ann")
	eventually(t, "both are dead", func() bool {
		return strings.Count(s.good("stream", "dead", "jobs", "w"), "\n") == 2
	})
	require.Contains(t, s.good("stream", "dead", "jobs", "w", "--msgpack"), `{"To":"ann"}`)
	require.JSONEq(t, `{"discarded":2}`, s.good("stream", "discard", "jobs", "w", "--all", "-o", "json"))
	require.Empty(t, s.good("stream", "dead", "jobs", "w"))
	stop()
	<-ended
}

func (s session) checkSharedKeysAreReported() {
	for _, name := range []string{"a", "b"} {
		s.good("put", "@consumers/old@"+name+"/offset", `{"generation":0,"offset":0}`) // as release 0.12 writes it
	}
	warning := s.run("stream", "consumers", "old").err
	require.Contains(s.t, warning, `the consumers a and b of "old" get the same idempotency keys`)
	require.Contains(s.t, warning, " stream rekey old b ")
	require.Contains(s.t, s.good("stream", "rekey", "old", "b"), "later messages")
	require.Empty(s.t, s.run("stream", "consumers", "old").err)
	for _, name := range []string{"a", "b"} {
		s.good("stream", "forget", "old", name)
	}
}
