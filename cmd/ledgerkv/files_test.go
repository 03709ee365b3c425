package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
)

// startLimited starts the program so that it may open 256 files.
func startLimited(t *testing.T, args ...string) *proc {
	t.Helper()
	return startCommand(t, exec.Command("sh", append([]string{"-c", `ulimit -n 256 && exec "$0" "$@"`, os.Args[0]}, args...)...))
}

// TestAClientThatIsOneTooManyLearnsWhy, and what to raise.
func TestAClientThatIsOneTooManyLearnsWhy(t *testing.T) {
	t.Parallel()
	base := freeBase(t)
	startLimited(t, alone(t.TempDir(), base)...).line(t, "n1 pid=")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for range 256 {
		c, err := client.Open(client.Options{Endpoints: []string{fmt.Sprintf("127.0.0.1:%d", base+11)}})
		require.NoError(t, err)
		defer c.Close()
		nodes, err := c.Status(ctx) // A full port still answers this.
		require.NoError(t, err)
		if strings.Contains(nodes[0].Report.Warning, "the client port has too many connections") {
			brief, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			_, err := c.Get(brief, []byte("k"))
			require.ErrorContains(t, err, "this node has reached its limit of")
			require.ErrorContains(t, err, "open file limit of 256 restricts its connections: raise that limit (ulimit -n, LimitNOFILE=)")
			return
		}
	}
	require.Fail(t, "nobody was refused")
}

func TestANodeRefusesTheLogThatWouldTakeItsLastFiles(t *testing.T) {
	t.Parallel()
	base := freeBase(t)
	startLimited(t, alone(t.TempDir(), base)...).line(t, "n1 pid=")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	connect := func() *client.Client {
		c, err := client.Open(client.Options{Endpoints: []string{fmt.Sprintf("127.0.0.1:%d", base+11)}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close()) })
		return c
	}
	var err error
	for i, c := 0, connect(); err == nil; i++ {
		_, err = c.CreateGroup(ctx, client.NewGroup{Name: fmt.Sprint("log-", i), Log: true})
	}
	require.ErrorContains(t, err, "limit of 256 open files allows no more")
	require.NoError(t, connect().DropGroup(ctx, "log-0"))
}
