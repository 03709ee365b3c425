package cli

import (
	"flag"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// normalise rewrites -flag as --flag, so that it works as in package flag; pflag would read it as
// several one-letter flags. It drops the args after a request for help. Values, and args after
// "--", are unchanged.
func normalise(flags *pflag.FlagSet, args []string) []string {
	args = slices.Clone(args)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if args[i] == "-" || !strings.HasPrefix(args[i], "-") {
			continue
		}
		args[i] = "--" + strings.TrimPrefix(args[i][1:], "-")
		name, _, joined := strings.Cut(args[i][2:], "=")
		if name == "h" || name == "help" {
			return append(args[:i], "--help")
		}
		if f := flags.Lookup(name); f != nil && f.NoOptDefVal == "" && !joined {
			i++ // its value
		}
	}
	return args
}

// explain rewrites a flag error from pflag to say what was expected.
func explain(cmd *cobra.Command, err error) error {
	switch e := err.(type) {
	case *pflag.NotExistError:
		return Misuse("unknown flag %s%s", dashed(e.GetSpecifiedName()), flagHint(cmd.Flags(), e.GetSpecifiedName()))
	case *pflag.InvalidSyntaxError:
		return Misuse("unknown flag %s%s", e.GetSpecifiedFlag(), flagHint(cmd.Flags(), ""))
	case *pflag.ValueRequiredError:
		return Misuse("the flag %s needs a value: %s", dashed(e.GetFlag().Name), e.GetFlag().Usage)
	case *pflag.InvalidValueError:
		f := e.GetFlag()
		return Misuse("the flag %s can't be %q: %s (%s)", dashed(f.Name), e.GetValue(), e.Unwrap(), f.Usage)
	}
	return err
}

// dashed returns a flag's name as it is typed: with one dash for a single letter, otherwise two.
func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

func flagHint(flags *pflag.FlagSet, name string) string {
	var names []string
	flags.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if near := Nearest(name, names); near != "" {
		return "; did you mean " + dashed(near) + "?"
	}
	return "; put -- before an argument that begins with a dash"
}

// DefineSome declares a subset of define's flags: those in names if among is true, and otherwise
// all others.
func DefineSome(flags *flag.FlagSet, define func(*flag.FlagSet), among bool, names ...string) {
	all := flag.NewFlagSet("", flag.ContinueOnError)
	define(all)
	all.VisitAll(func(f *flag.Flag) {
		if slices.Contains(names, f.Name) == among {
			flags.Var(f.Value, f.Name, f.Usage)
		}
	})
}
