package connect

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// DefineDir declares --dir, for a verb that only reads keys and does so with Read.
func (c *Flags) DefineDir(flags *flag.FlagSet) {
	flags.StringVar(&c.dir, "dir", "", "read the data `directory` of a stopped node instead of a cluster, "+
		"and change nothing in it; see docs/operations/inspecting.md")
}

// Read is With for a verb that only reads keys. With --dir, f reads that directory, without a timeout.
func (c *Flags) Read(ctx context.Context, call *cli.Call, f func(context.Context, model.DB) error) error {
	if !call.AnyGiven("dir") {
		return c.With(ctx, func(ctx context.Context, cl *client.Client) error { return f(ctx, cl) })
	}
	for _, name := range []string{"endpoints", "cluster", "lease", "max-staleness", "nearest"} {
		if call.AnyGiven(name) {
			return cli.Misuse("expected --dir or --%s, found both: --dir contacts no node", name)
		}
	}
	// A closed pipe, as after "| head", would end the process before it has deleted its copy of the store.
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	defer signal.Stop(broken)

	progress := output.NewProgressLine(call.Err, "reading")
	store, err := kv.OpenReadOnly(ctx, c.dir, kv.ReadOnlyOptions{
		Group:    c.Group,
		Logger:   slog.New(slog.DiscardHandler),
		Progress: func(bytes int64) { progress.Report(archive.Progress{Group: c.Group, Done: bytes}) },
	})
	progress.Clear()
	if err != nil {
		return err
	}
	defer store.Close()
	if !store.Confirmed() {
		fmt.Fprintf(call.Err, "warning: %s is one replica's view: it may lack the newest writes, "+
			"and its last writes may never have been committed\n", c.dir)
	}
	return c.Explain(f(ctx, store))
}
