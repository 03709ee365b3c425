package suite

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// Main runs the benchmark with the command line args, without the program's name. It returns the
// exit status: 0 for success, 1 for failure, 2 for invalid arguments. An interrupt ends the run
// early, with a partial report; a second one ends the program.
func Main(systems []load.System, args []string) int {
	if served, status := ServeChild(systems); served {
		return status
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	defer stop()
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	settings := Define(flags, false)
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return 2
	}
	if flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "bench: unexpected argument %q; the command takes only flags\n", flags.Arg(0))
		return 2
	}
	if err := Run(ctx, settings, flags, systems, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		var misuse *MisuseError
		if errors.As(err, &misuse) {
			return 2
		}
		return 1
	}
	return 0
}

// ServeChild does the work of a child process: a node (load.Spawn) or a cell. It reports whether
// this process is such a child, and if so its exit status. A program that calls Run but not Main
// must call it first.
func ServeChild(systems []load.System) (served bool, status int) {
	served, err := load.ServeSpawned(systems)
	if !served {
		served, err = serveCell(context.Background(), systems, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		return served, 1
	}
	return served, 0
}

// MisuseError reports invalid settings.
type MisuseError struct{ Err error }

func (e *MisuseError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying errors.
func (e *MisuseError) Unwrap() error { return e.Err }

// Run runs the benchmark with settings, which were parsed from flags. It shows progress and results
// on out, and writes the reports. It blocks until everything is measured, the budget is used up or
// ctx is done; the reports contain the results up to then. It returns a *MisuseError for invalid
// settings, and also fails if a report could not be written, nothing could be measured, or a system
// has violated a guarantee.
func Run(ctx context.Context, settings *Settings, flags *flag.FlagSet, systems []load.System, out io.Writer) error {
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) {
		given[f.Name] = true
		if f.Name != "token" { // reports are shared, and show the command
			settings.command = append(settings.command, "-"+f.Name+"="+f.Value.String())
		}
	})
	if err := settings.finish(given, systems); err != nil {
		return &MisuseError{err}
	}
	switch {
	case settings.List:
		return list(out, systems)
	case settings.From != "":
		r, err := report.Read(settings.From)
		if err != nil {
			return err
		}
		return settings.show(out, r)
	}
	r, err := measure(ctx, settings, systems, report.NewTerminal(out))
	if err != nil {
		return err
	}
	if err := errors.Join(r.Save(settings.Out+".json"), settings.show(out, r)); err != nil {
		return err
	}
	for _, p := range r.Problems {
		if p.Violation {
			return fmt.Errorf("%s, %s: %s", p.Workload, p.System, p.Error)
		}
	}
	if len(r.Results) == 0 {
		return errors.New("nothing was measured; see the problems listed above")
	}
	return nil
}

// show prints a report and writes the files that are derived from it.
func (s *Settings) show(out io.Writer, r *report.Report) error {
	err := errors.Join(report.Table(out, r), writeHTML(out, r, s.Out))
	if s.Headline {
		err = errors.Join(err, writeHeadline(out, r, s.Out))
	}
	return err
}

func writeHTML(out io.Writer, r *report.Report, name string) (err error) {
	f, err := os.Create(name + ".html")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := report.HTML(f, r); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "\nreports: %s.html, %s.json\n", name, name)
	return err
}

// list prints the available choices.
func list(out io.Writer, systems []load.System) error {
	var err error
	say := func(format string, args ...any) {
		if err == nil {
			_, err = fmt.Fprintf(out, format, args...)
		}
	}
	say("systems\n")
	for _, s := range systems {
		i := s.Info()
		say("  %-22s flushes: %s\n", i.Name, i.Flushes)
	}
	say("\nworkloads\n")
	for _, w := range workloads() {
		long := ""
		if w.long {
			long = " (long)"
		}
		say("  %-16s %s%s\n", w.Name, w.Title, long)
	}
	say("\nshapes\n")
	for _, s := range load.Shapes {
		say("  %-24s %s\n", s, s.Title())
	}
	return err
}
