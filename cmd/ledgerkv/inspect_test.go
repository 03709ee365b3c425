package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/data"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestInspectingVerbs(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	for _, key := range []string{"a/1", "a/2", "\x1b[2J\xff/1", "z"} {
		s.good("put", key, "value")
	}
	require.JSONEq(t, `{"revision": 4, "keys": 4, "bytes": 34, "prefixes": [{"prefix": "a/", "keys": 2, "bytes": 16},
		{"prefix_base64": "G1sySv8v", "keys": 1, "bytes": 12}]}`, s.good("prefixes", "--limit", "2", "-o", "json"))
	require.Contains(t, s.good("prefixes"), `"\x1b[2J\xff/"`)

	require.Contains(t, s.good("compact", "2", "--dry-run"), "would compact to revision 2")
	require.JSONEq(t, `{"revision": 2, "previous": 0, "newest": 4, "compacted": true}`, s.good("compact", "2", "-o", "json"))
	require.Contains(t, s.good("compact", "1"), "already compacted to revision 2")
	require.Contains(t, s.run("prefixes", "--revision", "1").err, "compacted")
	require.Contains(t, s.run("compact", "99").err, "the newest is 4")
	require.Contains(t, s.run("compact", "--older-than", "24h").err, "no node has run for more than")

	require.Contains(t, s.good("top", "--for", "10ms"), "0 reads and 0 writes")
	require.Contains(t, s.run("drain", "n1", "--force").err, "no other voter could lead group kv")
	require.Equal(t, cli.ExitNotFound, s.run("drain", "n9").status)
	require.Equal(t, "n1 is not drained\n", s.good("undrain", "n1"))

	holder := start(t, "lock", "jobs/x", "--endpoints", s.endpoints)
	holder.line(t, "token")
	var listed struct{ Locks []data.LockJSON }
	require.NoError(t, json.Unmarshal([]byte(s.good("locks", "-o", "json")), &listed))
	host, _ := os.Hostname()
	who := listed.Locks[0].Holder
	require.Equal(t, []any{host, uint64(holder.cmd.Process.Pid), "client"}, []any{who.Host, who.PID, who.Port})
	require.NotZero(t, who.Since)
	require.Regexp(t, `jobs/x +holds +20\d\d-`, s.good("locks", "jobs/"))
	require.NotContains(t, s.good("locks", "other"), "jobs/x")
	second := start(t, "lock", "jobs/y", "--ttl", "7m", "--endpoints", s.endpoints, "--timeout", patience.String())
	second.line(t, "token")
	require.Contains(t, s.good("lease", "list"), " 7m0s ")
	require.Len(t, decode[struct{ Locks []any }](t, s.good("locks", "--limit", "1", "-o", "json")).Locks, 1)
	s.checkPrefixGrouping()
	s.checkTopLimit()
	eventually(t, "the first revisions are a second old", func() bool {
		return strings.HasPrefix(s.run("compact", "--older-than", "1s").out, "compacted to revision")
	})

	for _, misuse := range []string{"compact", "compact 0", "compact 1h", "compact 1 --older-than 1h", "top --for 1h",
		"compact --older-than 0s", "top --limit 0", "prefixes --depth 0", "prefixes --sort x", "locks --limit 0",
		"drain n1 --group kv"} {
		require.Equal(t, cli.ExitMisuse, s.run(strings.Fields(misuse)...).status, misuse)
	}
}

func (s session) checkPrefixGrouping() {
	revision := number.FindString(s.good("put", "p:large/x/1", strings.Repeat("v", 100)))
	s.good("put", "p:many/x/1", "")
	s.good("put", "p:many/y/1", "")
	for flags, want := range map[string]string{
		"":                       "[{p:large/} {p:many/}]",
		"--sort keys":            "[{p:many/} {p:large/}]",
		"--depth 2":              "[{p:large/x/} {p:many/x/} {p:many/y/}]",
		"--delimiter :":          "[{p:}]",
		"--revision " + revision: "[{p:large/}]",
	} {
		out := s.good(strings.Fields("prefixes p -o json " + flags)...)
		listed := decode[struct{ Prefixes []struct{ Prefix string } }](s.t, out)
		require.Equal(s.t, want, fmt.Sprint(listed.Prefixes), flags)
	}
}

func (s session) checkTopLimit() {
	c := clientOfTables(s.t, s.endpoints)
	ctx, stop := context.WithCancel(s.t.Context())
	var reader sync.WaitGroup
	defer reader.Wait()
	defer stop()
	reader.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = c.Get(ctx, fmt.Append(nil, "missing/", i%3))
		}
	})
	type traffic struct {
		Requests int
		Keys     []any
	}
	var reads traffic
	eventually(s.t, "top has counted reads of all three keys", func() bool {
		reads = decode[struct{ Reads traffic }](s.t, s.good("top", "--for", "50ms", "--limit", "2", "-o", "json")).Reads
		return reads.Requests >= 3
	})
	require.Len(s.t, reads.Keys, 2)
}

func TestADrainedNodeLeadsOnlyAsALastResort(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		c := cluster.Client()
		drain := func(node string, force bool) (client.DrainResult, error) {
			return c.Drain(inMinute(t), node, client.DrainOptions{Force: force})
		}
		time.Sleep(5 * time.Second) // The groups are quiet now.
		d, err := drain("n1", false)
		require.NoError(t, err)
		require.Equal(t, []string{"kv", "log"}, d.Moved)
		require.ErrorContains(t, cluster.Host(0).Ready(), "drained")
		require.NoError(t, cluster.Host(0).Healthy())
		require.Error(t, c.Transfer(inMinute(t), "kv", "n1"))
		_, err = cluster.Store(0).Put(inMinute(t), []byte("k"), nil)
		require.NoError(t, err, "it still serves")

		_, err = drain("n2", false)
		require.ErrorContains(t, err, "1 of 3 voters, which is no quorum (down, unready or drained: n1)")
		require.NoError(t, cluster.Host(1).Ready())
		_, err = drain("n2", true)
		require.NoError(t, err)
		require.Equal(t, []int{2, 2}, []int{cluster.Leader(), cluster.LeaderOf("log")})
		_, err = drain("n3", true)
		require.ErrorContains(t, err, "no other voter could lead")

		cluster.Crash(2)
		_, err = c.Put(inMinute(t), []byte("k"), nil)
		require.NoError(t, err, "drained nodes elect one of them")
		cluster.Restart(2)
		time.Sleep(20 * time.Second)
		require.Equal(t, 2, cluster.Leader(), "and hand over when they can")

		require.NoError(t, c.Undrain(inMinute(t), "n1"))
		require.NoError(t, cluster.Host(0).Ready())
		cluster.Restart(1)
		require.NoError(t, cluster.Host(2).Drain(inMinute(t)))
		require.NotEqual(t, 2, cluster.Leader())
		cluster.Host(2).Undrain()
		time.Sleep(5 * time.Second)
		require.NoError(t, cluster.Host(1).Ready(), "a restart ends it")
		require.NoError(t, c.Transfer(inMinute(t), "kv", "n3"))

		require.ErrorIs(t, kvtest.New(t, 1).Host(0).Drain(inMinute(t)), kv.ErrNotReady)
	})
}

func inMinute(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}
