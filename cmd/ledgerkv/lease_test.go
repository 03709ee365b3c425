package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/data"
)

func TestLeaseVerbs(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	require.Equal(t, "LEASE  TTL  LEFT\n", s.good("lease", "list"))
	id := strings.TrimSpace(s.good("lease", "grant", "1m"))
	s.good("put", "member", "up", "--lease", id)
	require.Regexp(t, "(?s)^LEASE .*"+id+"  1m0s .*\nmember\n$", s.good("lease", "list", id))
	s.good("lease", "keepalive", id, "--once")
	var listed struct{ Leases []data.LeaseJSON }
	require.NoError(t, json.Unmarshal([]byte(s.good("lease", "list", id, "-o", "json")), &listed))
	require.Equal(t, id, listed.Leases[0].ID)
	require.Equal(t, "member", *listed.Leases[0].Keys[0].Key)
	s.good("lease", "revoke", id)
	require.Equal(t, cli.ExitNotFound, s.run("get", "member").status)
	for _, gone := range [][]string{
		{"lease", "revoke", id}, {"lease", "keepalive", id}, {"lease", "list", id},
		{"put", "member", "up", "--lease", id},
	} {
		r := s.run(gone...)
		require.Equal(t, cli.ExitNotFound, r.status, r.err)
		require.Contains(t, r.err, id+" does not exist")
	}
	require.Equal(t, cli.ExitMisuse, s.run("lease", "revoke", "x").status)
	for want, flags := range map[string][]string{
		"found both":          {"--ttl", "2s", "--lease", "7"},
		"--lease is 0":        {"--lease", "0"},
		"ttl: expected 1s to": {"--ttl", "0s"},
	} {
		require.Contains(t, s.run(append([]string{"put", "a", "b"}, flags...)...).err, want)
	}
	require.Equal(t, cli.ExitNotFound, s.run("get", "a").status)
	require.Contains(t, s.run("lease", "grant", "1ms").err, "expected 1s to")

	s.good("put", "brief", "x", "--ttl", "1s")
	require.Eventually(t, func() bool { return s.run("get", "brief").status == cli.ExitNotFound }, time.Minute, 50*time.Millisecond)
	require.Equal(t, "1h0m0s", decode[map[string]string](t, s.good("lease", "grant", "1h", "-o", "json"))["ttl"])
}

// TestLockVerb: a command runs with the lock, and the next in line follows.
func TestLockVerb(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("sh"); err != nil {
		t.Fatal("the test needs sh")
	}
	s := oneNode(t)
	first := s.good("lock", "job", "--", "sh", "-c", "echo $LEDGERKV_LOCK_TOKEN")
	second := s.good("lock", "job", "--", "sh", "-c", "echo $LEDGERKV_LOCK_TOKEN")
	var a, b, again uint64
	_, err := fmt.Sscanf(first, "token %d\n%d\n", &a, &again)
	require.NoError(t, err)
	require.Equal(t, a, again)
	_, err = fmt.Sscanf(second, "token %d\n", &b)
	require.NoError(t, err)
	require.Greater(t, b, a)
	r := s.run("lock", "job", "--", "sh", "-c", "exit 3")
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "sh: exit status 3")
	s.good("lock", "job", "--", "test", "-z", "") // the command's own arguments may be empty
	for want, args := range map[string][]string{
		"COMMAND is empty":            {"job", ""},
		"NAME: found CARRIAGE RETURN": {"job\r", "true"},
		"ttl: expected 1s to":         {"--ttl", "0", "job", "true"},
	} {
		require.Contains(t, s.run(append([]string{"lock"}, args...)...).err, want)
	}
	require.Equal(t, "LEASE  TTL  LEFT\n", s.good("lease", "list"), "nothing is left of the sessions")
}

// TestLockIsInterrupted: the command is told to terminate, and exits cleanly before the next waiter
// gets the lock. The interrupted run is not reported as a success.
func TestLockIsInterrupted(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	begun := filepath.Join(t.TempDir(), "begun")
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		for !isThere(begun) && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		interrupt()
	}()
	var out, errs bytes.Buffer
	status := program().Run(ctx, []string{"lock", "job", "--endpoints", s.endpoints, "--",
		"sh", "-c", `trap "echo in order; exit 0" TERM; touch "$1"; while :; do sleep 0.05; done`, "sh", begun},
		cli.Streams{In: strings.NewReader(""), Out: &out, Err: &errs})
	require.Equal(t, cli.ExitFailed, status)
	require.Contains(t, out.String(), "in order\n")
	require.Contains(t, errs.String(), "sh was ended")
	require.Equal(t, "LEASE  TTL  LEFT\n", s.good("lease", "list"))
}

func TestAnInterruptedLockSucceedsOnlyIfItWasHeld(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	start := func(out io.WriteCloser) (interrupt func() int) {
		ctx, cancel := context.WithCancel(t.Context())
		status := make(chan int, 1)
		go func() {
			defer out.Close()
			status <- program().Run(ctx, []string{"lock", "job", "--endpoints", s.endpoints},
				cli.Streams{In: strings.NewReader(""), Out: out, Err: io.Discard})
		}()
		return func() int {
			cancel()
			return <-status
		}
	}
	printed, out := io.Pipe()
	interruptHolder := start(out)
	_, err := bufio.NewReader(printed).ReadString('\n') // the token
	require.NoError(t, err)

	unread, out := io.Pipe()
	unread.Close() // the waiter prints nothing
	interruptWaiter := start(out)
	require.Eventually(t, func() bool { return strings.Count(s.run("range").out, "job/") == 2 },
		time.Minute, 10*time.Millisecond)
	require.Equal(t, cli.ExitFailed, interruptWaiter())
	require.Zero(t, interruptHolder())
}

func isThere(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
