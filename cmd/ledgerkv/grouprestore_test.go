package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestGroupRestore(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.startCluster(1, "--archive", o.path("archive"), "--archive-interval", "100ms", "--audit-log", o.path("audit"))
	o.good("group", "create", "acme")
	o.good("put", "--group", "acme", "k", "old")
	then := time.Now().Format(time.RFC3339Nano)
	o.good("put", "--group", "acme", "k", "new")
	o.good("stream", "append", "--group", "acme", "jobs", "confirm")
	o.backUp("archive")

	restored := decode[model.GroupInfo](t,
		o.good("group", "restore", "copy", "--from", "acme", "--time", then, "-o", "json"))
	require.Equal(t, o.groupList()["copy"].ID, restored.ID)
	require.Equal(t, "old", o.good("get", "--group", "copy", "k"))

	o.refused(cli.ExitUnequal, "pass --replace", "group", "restore", "acme")
	o.refused(cli.ExitFailed, then[:len("2006")], "group", "restore", "early", "--from", "acme", "--time", "900d ago")
	require.NotContains(t, o.groupList(), "early")

	future := []string{"group", "restore", "late", "--from", "acme", "--time", "2200-01-01T00:00:00Z"}
	o.refused(cli.ExitFailed, "the archive has", future...)
	require.Contains(t, o.good(append(future, "--accept-loss")...),
		"paused until: ledgerkv stream resume --all --group late --endpoints ")
	require.Equal(t, "resumed\n", o.good("stream", "resume", "--all", "--group", "late"))
	require.Equal(t, "new", o.good("get", "--group", "late", "k"))

	o.good("group", "drop", "acme")
	require.Equal(t, "restored the store acme on n1\n", o.good("group", "restore", "acme"))
	require.Equal(t, "new", o.good("get", "--group", "acme", "k"))
	require.Contains(t, o.good("stream", "list", "--group", "acme"), "jobs")
	eventually(t, "the audit log has the restore", func() bool {
		audit, _ := os.ReadFile(o.path("audit"))
		return regexp.MustCompile(`copy group.*copy.* from .*acme`).Match(audit)
	})
}

func TestGroupRestoreUsesTheKeyOfTheNode(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	recipient, key := newKey(t)
	o.startCluster(1, "--archive", o.path("archive"), "--archive-recipients", recipient)
	o.good("put", "k", "v")
	succeed(t, "backup", "create", o.path("archive"), "--endpoints", o.endpoints, "--recipient", recipient)
	o.refused(cli.ExitFailed, "encrypted", "group", "restore", "copy", "--from", "kv")

	o.stopNode(1)
	file := filepath.Join(o.nodeDir(1), "config.json")
	settings, err := os.ReadFile(file)
	require.NoError(t, err)
	settings = bytes.Replace(settings, []byte(`"to":`), fmt.Appendf(nil, `"identity_file": %q, "to":`, key), 1)
	require.NoError(t, os.WriteFile(file, settings, 0o600))
	o.startNode(1)
	o.awaitReady(1, false)
	o.good("group", "restore", "copy", "--from", "kv")
	require.Equal(t, "v", o.good("get", "--group", "copy", "k"))
}

// reportingRestore is a node that reports the progress of a restore until the command has printed it.
type reportingRestore struct {
	printed context.Context
}

func (n reportingRestore) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	if call.Verb != rpc.VerbRestoreGroup {
		return new(scriptedNode).Handle(ctx, call)
	}
	for clock.Sleep(n.printed, slowStep) == nil {
		if err := call.Send(ctx, &rpc.RestorePart{Step: "loading\x1b[2J\n", Done: 1 << 20, Total: 3 << 20}); err != nil {
			return nil, err
		}
	}
	return nil, call.Send(ctx, &rpc.RestorePart{Group: rpc.GroupInfo{ID: 2, Name: "a\x1b[2J", Voters: []string{"n\n"}}})
}

// noticingWriter calls notice after each write.
type noticingWriter struct {
	io.Writer
	notice func()
}

func (w noticingWriter) Write(p []byte) (int, error) {
	defer w.notice()
	return w.Writer.Write(p)
}

func TestGroupRestoreShowsItsProgressInertly(t *testing.T) {
	t.Parallel()
	printed, notice := context.WithTimeout(t.Context(), patience)
	defer notice()
	s := sessionWith(t, reportingRestore{printed})
	var out, errs strings.Builder
	status := program().Run(t.Context(), []string{"group", "restore", "a", "--endpoints", s.endpoints},
		cli.Streams{Out: &out, Err: noticingWriter{&errs, notice}})
	require.Zero(t, status, errs.String())
	require.Regexp(t, `^.*loading.*, 1.0 of 3.0 MiB\n$`, errs.String())
	require.Regexp(t, `^restored the store .*\n$`, out.String())
	require.NotContains(t, out.String()+errs.String(), "\x1b")
}

func TestGroupRestoreReplacesAndPrintsTheWayBack(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.startCluster(1, "--archive", o.path("archive"), "--archive-interval", "100ms", "--audit-log", o.path("audit"))
	o.good("group", "create", "acme")
	o.good("put", "--group", "acme", "k", "old")
	replace := []string{"group", "restore", "acme", "--time", time.Now().Format(time.RFC3339Nano), "--replace"}
	o.good("put", "--group", "acme", "k", "new")
	original := fmt.Sprintf("acme@%d", o.groupList()["acme"].ID)

	require.Regexp(t, `(?s)^would restore the store acme\n.*replacing `+original+`\nnothing was changed\n$`,
		o.good(append(replace, "--dry-run")...))
	require.Equal(t, "new", o.good("get", "--group", "acme", "k"))

	lines := strings.Split(strings.TrimSpace(o.good(replace...)), "\n")
	require.Equal(t, "old", o.good("get", "--group", "acme", "k"))
	goBack := strings.Fields(lines[len(lines)-1])
	require.Equal(t, []string{"ledgerkv", "group", "restore", "acme", "--from", original, "--replace"}, goBack[:7])

	result := decode[struct {
		GoBack string `json:"go_back"`
	}](t, o.good(append(goBack[1:], "-o", "json")...))
	require.Equal(t, "new", o.good("get", "--group", "acme", "k"))
	o.good(strings.Fields(result.GoBack)[1:]...)
	require.Equal(t, "old", o.good("get", "--group", "acme", "k"))

	o.good("group", "restore", "renamed", "--from", original, "--resume")
	require.Equal(t, "new", o.good("get", "--group", "renamed", "k"))
	o.refused(cli.ExitNotFound, "", "get", "--group", "renamed", "@consumers/%paused")
	eventually(t, "the audit log has the replacement", func() bool {
		audit, _ := os.ReadFile(o.path("audit"))
		return regexp.MustCompile(`replace group.*acme.* from .*` + original).Match(audit)
	})
}

// uncertainReplacement is a node that can't tell whether it has replaced the group "a".
type uncertainReplacement struct{}

func (uncertainReplacement) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	switch call.Verb {
	case rpc.VerbCluster:
		return &rpc.ClusterInfo{Groups: []model.GroupInfo{{ID: 7, Name: "a"}}}, nil
	case rpc.VerbReplaceGroup:
		return nil, &rpc.Error{Code: rpc.CodeUncertain}
	}
	return new(scriptedNode).Handle(ctx, call)
}

func TestAnUncertainReplacementPrintsTheWayBack(t *testing.T) {
	t.Parallel()
	s := sessionWith(t, uncertainReplacement{})
	var errs strings.Builder
	args := []string{"group", "restore", "a", "--time", "1m ago", "--replace", "--endpoints", s.endpoints}
	require.NotZero(t, program().Run(t.Context(), args, cli.Streams{Out: io.Discard, Err: &errs}))
	require.Contains(t, errs.String(), "repeat the command with --time 2")
	require.Contains(t, errs.String(), "ledgerkv group restore a --from a@7 --replace --endpoints "+s.endpoints)
}
