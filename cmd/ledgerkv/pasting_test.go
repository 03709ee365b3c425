package main

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// paste runs the line of a verb that a command has printed, in a shell whose variables lead to no cluster.
func (o *operator) paste(printed, verb string) {
	o.t.Helper()
	line := regexp.MustCompile(`ledgerkv ` + verb + ` .*`).FindString(printed)
	require.NotEmpty(o.t, line, printed)
	out, err := o.shell(connect.EndpointsVariable + "=, " + line)
	require.NoError(o.t, err, out)
}

func TestPrintedLinesWorkWhenTheyArePasted(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	secret := strings.TrimSpace(run("secret").out)
	o.flags = []string{"--secret-file", writeSecret(t, o.path("the cluster's $secret"), secret)}
	o.startCluster(1, append(o.flags, "--archive", o.path("archive"), "--archive-interval", "100ms")...)
	o.good("group", "create", "acme")
	o.good("put", "--group", "acme", "k", "old")
	then := time.Now().Format(time.RFC3339Nano)
	o.good("put", "--group", "acme", "k", "new")
	original := fmt.Sprintf("acme@%d", o.groupList()["acme"].ID)

	replaced := o.run("group", "restore", "acme", "--time", then, "--replace")
	require.Zero(t, replaced.status, replaced.err)
	require.NotContains(t, replaced.out+replaced.err, secret)
	o.paste(replaced.err, "group restore")
	require.Equal(t, "new", o.good("get", "--group", "acme", "k"))
	o.paste(o.good("group", "restore", "copy", "--from", "acme"), "stream resume")
	o.refused(cli.ExitNotFound, "", "get", "--group", "copy", "@consumers/%paused")

	o.good("group", "restore", "acme", "--time", then, "--replace")
	listed := decode[struct {
		Series  []any
		Earlier []struct {
			From   string
			GoBack string `json:"go_back"`
		} `json:"earlier_groups"`
	}](t, run("backup", "list", o.path("archive"), "-o", "json").out)
	require.NotEmpty(t, listed.Series)
	require.Equal(t, original, listed.Earlier[0].From)
	require.Contains(t, run("backup", "list", o.path("archive")).out, "\n  "+listed.Earlier[0].GoBack+"\n")
	out, err := o.shell(listed.Earlier[0].GoBack + ` --secret-file "the cluster's \$secret"`)
	require.NoError(t, err, out)
	require.Equal(t, "new", o.good("get", "--group", "acme", "k"))

	o.paste(o.run("user", "add", "a b").err, "user add")
}

// advisingNode answers a drop with the advice of the library, and hangs in a replacement.
type advisingNode struct{ asked chan<- struct{} }

func (n advisingNode) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	switch call.Verb {
	case rpc.VerbDropGroup:
		return nil, &rpc.Error{Code: rpc.CodeBadRequest, Field: "group", Problem: `run "ledgerkv member remove n3"`}
	case rpc.VerbReplaceGroup:
		n.asked <- struct{}{}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return uncertainReplacement{}.Handle(ctx, call)
}

func TestANodesAdviceReachesTheSameCluster(t *testing.T) {
	t.Parallel()
	s := sessionWith(t, advisingNode{})
	s.refused(cli.ExitFailed, `"ledgerkv member remove n3 --endpoints `+s.endpoints+`"`, "group", "drop", "a")
}

func TestTheWayBackIsPrintedBeforeTheRequestIsSent(t *testing.T) {
	t.Parallel()
	asked, ended := make(chan struct{}, 1), make(chan struct{})
	s := sessionWith(t, advisingNode{asked})
	ctx, cancel := context.WithCancel(t.Context())
	var errs strings.Builder
	go func() {
		defer close(ended)
		args := []string{"group", "restore", "a", "--time", "1m ago", "--replace", "--endpoints", s.endpoints}
		program().Run(ctx, args, cli.Streams{Out: io.Discard, Err: &errs})
	}()
	<-asked
	cancel()
	<-ended
	require.Regexp(t, `^replacing a@7; .*\n  ledgerkv group restore a --from a@7 --replace --endpoints `, errs.String())
}
