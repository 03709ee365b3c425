package cli

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// On Windows, cobra ends a program that a shortcut has started unless this is empty.
func init() { cobra.MousetrapHelpText = "" }

// commands builds the cobra commands for the verbs: "log append" is the subcommand append of log.
// If args begin with a verb, it leaves out those with another first word.
func (p *Program) commands(s *Streams, args []string) *cobra.Command {
	root := &cobra.Command{Use: p.Name, SilenceErrors: true, SilenceUsage: true}
	root.SetOut(s.Out)
	root.SetErr(s.Err)
	root.SetFlagErrorFunc(explain)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if cmd.HasParent() {
			fmt.Fprintf(s.Out, "Usage: %s COMMAND [FLAGS] [ARGUMENTS]\n", cmd.CommandPath())
			p.listVerbs("Commands", p.verbsBelow(cmd), s.Out)
		} else {
			p.mainHelp(s.Out)
		}
	})
	// Defining the flags of all verbs would take longer than most commands do.
	isChosen := func(v Verb) bool { return len(args) > 0 && strings.HasPrefix(v.Name+" ", args[0]+" ") }
	all := !slices.ContainsFunc(p.Verbs, isChosen) || args[0] == "help"
	for i := range p.Verbs {
		v := &p.Verbs[i]
		if !all && !isChosen(*v) {
			continue
		}
		parent := root
		if first, _, two := strings.Cut(v.Name, " "); two {
			if parent, _, _ = root.Find([]string{first}); parent == root {
				parent = &cobra.Command{Use: first}
				root.AddCommand(parent)
			}
		}
		parent.AddCommand(p.command(v, s))
	}
	return root
}

func (p *Program) verbsBelow(cmd *cobra.Command) []Verb {
	return slices.DeleteFunc(slices.Clone(p.Verbs), func(v Verb) bool {
		return !strings.HasPrefix(p.Name+" "+v.Name, cmd.CommandPath()+" ")
	})
}

func (p *Program) command(v *Verb, s *Streams) *cobra.Command {
	flags := flag.NewFlagSet(v.Name, flag.ContinueOnError)
	run := v.Define(flags)
	cmd := &cobra.Command{Use: v.Name[strings.Index(v.Name, " ")+1:], Short: v.Short}
	flags.VisitAll(func(f *flag.Flag) {
		added := pflag.PFlagFromGoFlag(f)
		added.Value = setting{added.Value, flags, f.Name}
		_, added.Usage = flag.UnquoteUsage(f)
		cmd.Flags().AddFlag(added)
	})
	cmd.SetHelpFunc(func(*cobra.Command, []string) { p.verbHelp(v, p.verbsBelow(cmd), flags, s.Out) })
	cmd.Args = func(_ *cobra.Command, args []string) error {
		return cmp.Or(p.checkMisplaced(v, args, cmd.ArgsLenAtDash()), v.checkArgs(flags, args, cmd.ArgsLenAtDash()))
	}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		call := &Call{Streams: *s, Verb: v.Name, Args: args, flags: cmd.Flags(), program: p}
		if p.Check != nil {
			if err := p.Check(v, flags, call); err != nil {
				return err
			}
		}
		if !v.Closes && p.Exit != nil {
			defer p.exitAfter(cmd.Context(), cmd.CommandPath(), *s)()
		}
		err := run(cmd.Context(), call)
		*s = call.Streams // see Until
		if err != nil && p.Advise != nil {
			return advisedError{err, p.Advise(call, err.Error())}
		}
		return err
	}
	if !strings.Contains(v.Args, "FILE") && !strings.Contains(v.Args, "DIR") {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	for name, values := range p.Choices { // an error only means that the verb has no such flag
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
	}
	return cmd
}

// endWait is how long a verb may take to return once ctx is done.
const endWait = 3 * time.Second

// exitAfter exits the process if the verb is still running endWait after ctx is done. Call ended
// when the verb returns.
func (p *Program) exitAfter(ctx context.Context, verb string, s Streams) (ended func()) {
	done := make(chan struct{})
	context.AfterFunc(ctx, func() {
		select {
		case <-done:
		case <-time.After(endWait):
			fmt.Fprintf(s.Until(ctx).Err, "%s: exiting, as it did not stop after the interrupt; "+
				"is it blocked on its input or output?\n", verb)
			p.Exit(ExitFailed)
		}
	})
	return func() { close(done) }
}

// checkArgs refuses too many or too few arguments, and flags typed with a typographic dash. The
// args from index afterDash on followed "--"; afterDash is negative if there was no "--".
func (v *Verb) checkArgs(flags *flag.FlagSet, args []string, afterDash int) error {
	for i, a := range args {
		if err := checkDash(flags, a); err != nil && (afterDash < 0 || i < afterDash) {
			return err
		}
	}
	n := len(args)
	if n >= v.Min && (v.Max < 0 || n <= v.Max) {
		return nil
	}
	expected, found := "the arguments "+v.Args, fmt.Sprintf("%d: %q", n, args)
	if v.Args == "" {
		expected = "no arguments"
	}
	if hasSecretValue(flags) {
		found = fmt.Sprintf("%d (not shown, as they may be parts of an unquoted secret)", n)
	}
	if n == 0 {
		found = "none"
	}
	return Misuse("expected %s, found %s", expected, found)
}
