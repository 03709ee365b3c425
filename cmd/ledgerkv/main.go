package main

import (
	"cmp"
	"context"
	"flag"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/access"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cluster"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/data"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/serve"
)

func main() {
	p := program()
	p.Invocation = output.ProgramName()
	runAndExit(p)
}

// runAndExit runs the command line of this process.
func runAndExit(p *cli.Program) {
	serve.CaptureLibraryLogs()
	serve.LimitCommandHeap()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	p.Exit = os.Exit
	ctx = serve.RouteHangups(ctx, p)
	context.AfterFunc(ctx, stop) // the second signal ends the program at once
	os.Exit(p.Run(ctx, os.Args[1:], cli.Streams{
		In: os.Stdin, Out: output.EscapeOnTerminal(os.Stdout), Err: output.EscapeOnTerminal(os.Stderr),
	}))
}

func program() *cli.Program {
	return &cli.Program{
		Name: "ledgerkv", Summary: "replicated commit log and consistent key-value store",
		Check: func(v *cli.Verb, flags *flag.FlagSet, call *cli.Call) error {
			noteTimesOfToday(flags, call)
			return cmp.Or(checkEmptyArguments(v, flags, call), backup.CheckArchiveAsFile(v, call))
		},
		Advise: connect.Complete,
		About: `LedgerKV is a replicated commit log and a consistent key-value store. This program is both its
server and its client. To get started, run "ledgerkv dev".`,
		Epilogue: `Client commands connect to the addresses in --endpoints, which defaults to $LEDGERKV_ENDPOINTS. If
neither is set, they connect to the default ports of "ledgerkv dev". In JSON output, a key, value or
body that is not UTF-8 is base64-encoded by default. The name of an encoded field ends in _base64.
If a VALUE, BODY or DATA argument is -, it is read from standard input. If an argument starts with a
dash, put the flags first, then --, then the arguments.

The rights and roles that a command requires are checked only when authentication is enabled.

Exit status: 0 success, 1 failure, 2 usage error. Some commands also use 3 for "not found" and 4 for
a failed comparison or a conflict.`,
		Choices: map[string][]string{
			"engine":     {"pebble", "btree"},
			"log-level":  {"debug", "info", "warn", "error"},
			"log-format": {"text", "json"},
			"o":          {"text", "json"},
			"ack":        {"leader", "quorum", "all"},
		},
		Topics: topics,
		Verbs: withActivities(slices.Concat(
			serve.Verbs(version()), data.KeyVerbs(), cluster.DrainVerbs(), backup.Verbs(),
			data.StreamVerbs(), cluster.Verbs(), backup.LedgerVerbs(), access.Verbs(),
			[]cli.Verb{versionVerb(), manualVerb()}, completionVerbs(),
		)),
	}
}

// topics name the first word of every verb.
var topics = []cli.Topic{
	{Title: "Run", Rows: [][2]string{
		{"dev, server", "run a local cluster for development, or one node"},
		{"status", "show the state of nodes and groups, and any problems"},
	}},
	{Title: "Data", Rows: [][2]string{
		{"put, get, del, range", "write, read, delete and list keys"},
		{"txn, cas, watch", "run a transaction, compare and swap, or follow changes"},
		{"table", "list tables, and read their rows"},
		{"stream, log", "append and read messages; manage consumers and jobs"},
		{"lease, lock, locks", "manage leases, hold a lock, or list the locks"},
	}},
	{Title: "Backup and recovery", Rows: [][2]string{
		{"backup, restore", "back up and restore a cluster, or one store"},
		{"deletes, undo", "find and revert mistaken changes"},
		{"recover, reinstate", "continue after a lost majority, or a split cluster"},
		{"import-etcd", "copy the data of an etcd cluster or snapshot"},
	}},
	{Title: "Security", Rows: [][2]string{
		{"user, role, token", "add and remove users, their rights and their tokens"},
		{"auth, quota", "enable authentication, and set quotas"},
		{"secret, cert", "create a cluster's secret, or TLS certificates"},
	}},
	{Title: "Maintenance", Rows: [][2]string{
		{"member, group", "list, add and remove nodes, stores and logs"},
		{"transfer, priority", "choose the leaders"},
		{"drain, undrain", "take a node out of service, and put it back"},
		{"compact, format", "discard old history; show or raise the entry format"},
		{"top, prefixes, bench", "find busy keys and large prefixes, or measure speed"},
		{"compare, ledger", "check running replicas, or a stopped node's files"},
	}},
	{Title: "This program", Rows: [][2]string{
		{"version", "print the version"},
		{"manual, completion", "write the man pages, or a script for shell completion"},
	}},
}
