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
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/data"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/serve"
)

func main() {
	serve.CaptureLibraryLogs()
	serve.LimitCommandHeap()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	p := program()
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
			return cmp.Or(checkEmptyArguments(v, flags, call), backup.CheckArchiveAsFile(v, call))
		},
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
		Verbs: slices.Concat(
			serve.Verbs(version()), data.KeyVerbs(), cluster.DrainVerbs(), backup.Verbs(),
			data.StreamVerbs(), cluster.Verbs(), backup.LedgerVerbs(), access.Verbs(),
			[]cli.Verb{versionVerb(), manualVerb()}, completionVerbs(),
		),
	}
}
