package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
)

// The exit statuses.
const (
	ExitDone     = 0 // done
	ExitFailed   = 1 // failed
	ExitMisuse   = 2 // the command line is invalid
	ExitNotFound = 3 // no such key or index
	ExitUnequal  = 4 // a comparison failed
)

// Streams are a program's standard input, output and error.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// Verb is a subcommand of a program.
type Verb struct {
	// Name is one word or two: "put", "log append".
	Name string
	// Args is how the arguments are written in help: "KEY VALUE".
	Args string
	// Short is one line, Long a paragraph.
	Short, Long string
	// Examples are command lines, with @ for the program's name, each with what it does.
	Examples [][2]string
	// Exits describes the verb's exit statuses, in addition to ExitDone, ExitFailed and ExitMisuse.
	Exits map[int]string
	// Min and Max bound the number of arguments. A negative Max means no limit.
	Min, Max int
	// Closes is set if the verb has to clean up once ctx is done, and may take as long as it needs.
	// For other verbs, see Program.Exit.
	Closes bool
	// Define declares the verb's flags and returns the function that runs the verb, a closure over
	// the flags' variables.
	Define func(flags *flag.FlagSet) func(ctx context.Context, call *Call) error
}

// Call is a verb being run.
type Call struct {
	Streams
	// Verb is the name of the verb.
	Verb string
	// Args are the positional arguments.
	Args []string
	// Hangups receives SIGHUP if the verb handles that itself, and is nil otherwise. It keeps one signal until the
	// verb is ready for it.
	Hangups <-chan os.Signal
	flags   *pflag.FlagSet
	program *Program
}

// AnyGiven reports whether one of the flags was on the command line.
func (c *Call) AnyGiven(flagNames ...string) bool {
	return slices.ContainsFunc(flagNames, c.flags.Changed)
}

// Topic is a group of commands under a heading.
type Topic struct {
	Title string
	// Rows each have the first words of some verbs, separated by commas, and what those do.
	Rows [][2]string
}

// Program is a table of verbs.
type Program struct {
	Name string
	// Invocation is how the user has started the program, quoted for a shell. Default: Name.
	Invocation string
	// Summary follows the name at the top of the man page.
	Summary string
	// About is the help's first paragraph, Epilogue its last.
	About, Epilogue string
	Verbs           []Verb
	// Topics are the overview in the program's own help.
	Topics []Topic
	// Choices are the values that shell completion offers for a flag, by flag name.
	Choices map[string][]string
	// Exit, if not nil, exits the process. It is called if a verb is still running a few seconds
	// after ctx is done, as the verb may be blocked on a pipe.
	Exit func(status int)
	// Check, if not nil, validates a call before it is run.
	Check func(v *Verb, flags *flag.FlagSet, call *Call) error
	// Advise, if not nil, completes the command lines in the text of a call's error.
	Advise func(call *Call, text string) string
}

// Run executes a command line, without the program's name, and returns the exit status. Errors are
// written to Streams.Err.
func (p *Program) Run(ctx context.Context, args []string, s Streams) int {
	root := p.commands(&s, args)
	cmd, line, err := root, args, error(nil)
	switch last := len(args) - 1; {
	case last > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd):
		line, _ = p.line(root, args[1:last]) // shell completion, for which "log" alone is not an error
		line = slices.Concat(args[:1], line, args[last:])
	case last >= 0 && args[0] == "help":
		line, err = p.line(root, append(slices.Clone(args[1:]), "--help"))
	default:
		line, err = p.line(root, args)
	}
	if err == nil {
		root.SetArgs(line)
		cmd, err = root.ExecuteContextC(ctx)
	}
	if name, at := splitSecret(cmd.Flags(), args); name != "" {
		args = args[:at]
		if e, ok := errors.AsType[*exitError](err); ok && e.status == ExitMisuse {
			err = Misuse("%s: no such file; expected the name of a file, not its content "+
				"(the arguments are not shown, as they may be parts of a secret)", name)
		}
	}
	return p.report(err, cmd.CommandPath(), args, s)
}

// checkMisplaced refuses a first argument that is the second word of another verb, unless it follows
// "--". Otherwise "backup --timeout 1s verify $UNSET" would write a file named verify, and succeed.
func (p *Program) checkMisplaced(v *Verb, args []string, afterDash int) error {
	if len(args) == 0 || afterDash == 0 {
		return nil
	}
	if other := p.verb(v.Name + " " + args[0]); other != nil {
		return Misuse("put the flags after %q, or put -- before %q if it is an argument", other.Name, args[0])
	}
	return nil
}

// verb returns the verb with a name, or nil.
func (p *Program) verb(name string) *Verb {
	if i := slices.IndexFunc(p.Verbs, func(v Verb) bool { return v.Name == name }); i >= 0 {
		return &p.Verbs[i]
	}
	return nil
}

// line rewrites args for cobra. If they name no verb it returns them unchanged, with an error.
func (p *Program) line(root *cobra.Command, args []string) ([]string, error) {
	n := 0 // the number of words before the first flag
	for n < len(args) && args[n] != "" && args[n][0] != '-' {
		n++
	}
	cmd, behind, _ := root.Find(args[:n]) // p.unknown reports the error below
	n -= len(behind)
	rest := normalise(cmd.Flags(), args[n:])
	if !cmd.Runnable() && (len(rest) == 0 || rest[0] != "--help") {
		return args, p.unknown(cmd, args[n:])
	}
	if len(rest) > 0 { // cobra would also look for a verb's second word after the flags
		cmd.RemoveCommand(cmd.Commands()...)
	}
	return slices.Concat(args[:n], rest), nil
}

// report prints an error and returns its exit status.
func (p *Program) report(err error, name string, args []string, s Streams) int {
	if err == nil {
		return ExitDone
	}
	status, shown := ExitFailed, true
	var e *exitError
	if errors.As(err, &e) {
		status, shown = e.status, e.err != nil
	}
	if shown {
		// A library's errors begin with its name, which can be that of the command too.
		verb := name[strings.LastIndex(name, " ")+1:]
		fmt.Fprintf(s.Err, "%s: %s\n", name, withoutLongArgs(strings.TrimPrefix(err.Error(), verb+": "), args))
	}
	if status == ExitMisuse {
		fmt.Fprintf(s.Err, "see %s --help\n", name)
	}
	if shown {
		p.noteHidden(err, args, s)
	}
	return status
}

// withoutLongArgs shortens a message that may repeat an argument which is too long for a key or a name. Other messages
// stay whole, because they can have a command line to paste.
func withoutLongArgs(message string, args []string) string {
	if !slices.ContainsFunc(args, func(arg string) bool { return len(arg) > kvlimit.MaxKeyBytes }) {
		return message
	}
	words := strings.Split(logging.Shorten(message), " ")
	for i, word := range words {
		if len(word) > kvlimit.MaxKeyBytes {
			words[i] = logging.Brief(word)
		}
	}
	return strings.Join(words, " ")
}

// unknown returns the error for args that name no subcommand of cmd, with a suggestion.
func (p *Program) unknown(cmd *cobra.Command, args []string) error {
	var names []string // the words that may follow
	for _, v := range p.verbsBelow(cmd) {
		names = append(names, strings.TrimPrefix(p.Name+" "+v.Name, cmd.CommandPath()+" "))
	}
	hint := ""
	if near := nearestVerb(args, names); near != "" {
		hint = fmt.Sprintf("; did you mean %q?", near)
	}
	switch {
	case cmd.HasParent() && len(args) == 0:
		return Misuse("expected %s after %q", alternatives(names), cmd.Name())
	case cmd.HasParent():
		return Misuse("expected %s after %q, found %q%s", alternatives(names), cmd.Name(), args[0], hint)
	case len(args) == 0:
		return Misuse("expected a verb")
	case strings.HasPrefix(args[0], "-"):
		return Misuse("expected a verb before the flag %s", args[0])
	}
	return Misuse("unknown verb %q%s", args[0], hint)
}

// nearestVerb returns the name, or the first word of a name, that args most likely mean, or "".
func nearestVerb(args, names []string) string {
	if len(args) == 0 {
		return ""
	}
	var firstWords []string
	for _, name := range names {
		firstWords = append(firstWords, strings.Fields(name)[0])
	}
	first := Nearest(args[0], firstWords)
	if len(args) == 1 || slices.Contains(names, first) {
		return first
	}
	return cmp.Or(Nearest(args[0]+" "+args[1], names), first)
}

func alternatives(names []string) string {
	if len(names) == 1 {
		return names[0]
	}
	return strings.Join(names[:len(names)-1], ", ") + " or " + names[len(names)-1]
}
