package serve

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/signal"
	"syscall"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

// RouteHangups catches SIGHUP from now on, before the command is known. For server and dev it means
// "reload", and arrives on Call.Hangups. For other commands it cancels the returned context, except under nohup.
func RouteHangups(ctx context.Context, p *cli.Program) context.Context {
	c := make(chan os.Signal, 1)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(c, syscall.SIGHUP)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	check := p.Check
	p.Check = func(v *cli.Verb, flags *flag.FlagSet, call *cli.Call) error {
		switch v.Name {
		case "server":
			signal.Notify(c, syscall.SIGHUP) // also under nohup
			call.Hangups = c
		case "dev":
			call.Hangups = c
		default:
			go func() {
				select {
				case <-c:
					cancel(errors.New("hangup signal received"))
				case <-ctx.Done():
				}
				signal.Stop(c) // A further signal ends the program at once.
			}()
		}
		return check(v, flags, call)
	}
	return ctx
}

// hasTerminal reports whether the process has a controlling terminal. It has none after a hangup.
func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	if err == nil {
		_ = tty.Close() // Nothing was written.
	}
	return err == nil
}
