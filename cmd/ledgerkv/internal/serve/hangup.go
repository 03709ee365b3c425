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

// hangupsKey is the context key of the channel that receives SIGHUP.
type hangupsKey struct{}

// hangups returns the channel on which server and dev receive SIGHUP. It keeps one signal until they are
// ready for it. It is nil unless ctx comes from RouteHangups.
func hangups(ctx context.Context) <-chan os.Signal {
	c, _ := ctx.Value(hangupsKey{}).(chan os.Signal)
	return c
}

// RouteHangups catches SIGHUP from now on, before the command is known. For server and dev it means
// "reload". For other commands it cancels the returned context, except under nohup.
func RouteHangups(ctx context.Context, p *cli.Program) context.Context {
	c := make(chan os.Signal, 1)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(c, syscall.SIGHUP)
	}
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, hangupsKey{}, c))
	check := p.Check
	p.Check = func(v *cli.Verb, flags *flag.FlagSet, call *cli.Call) error {
		if v.Name == "server" {
			signal.Notify(c, syscall.SIGHUP) // also under nohup
		} else if v.Name != "dev" {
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
