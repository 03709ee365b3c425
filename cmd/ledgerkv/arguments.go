package main

import (
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
)

// mayBeEmpty lists, for each verb, the arguments and flags that may be empty. All others are
// refused when empty, because the cause may be an unset shell variable: an empty --group would mean
// all groups, and an empty --cluster any cluster.
var mayBeEmpty = map[string][]string{
	"put": {"VALUE"}, "cas": {"VALUE"}, "log append": {"DATA"},
	"stream append": {"BODY"}, "stream list": {"PREFIX"}, "table list": {"PREFIX"},
	"del":    {"KEY"}, // del has its own error, which explains what it would remove
	"range":  {"PREFIX", "from", "to"},
	"status": {"group"}, "member list": {"group"}, "format": {"group"},
	"ledger dump": {"group"}, "ledger verify": {"group"}, "ledger digest": {"group"},
}

func checkEmptyArguments(v *cli.Verb, flags *flag.FlagSet, call *cli.Call) error {
	names := argumentNames(v)
	for i, a := range call.Args {
		name := names[min(i, len(names)-1)]
		switch {
		case a != "" || slices.Contains(mayBeEmpty[v.Name], name):
		case name == "COMMAND" && i >= len(names): // an argument passed on to COMMAND
		case name == "KEY":
			return cli.Exit(cli.ExitFailed, fmt.Errorf("KEY is empty, which is not a valid key: is a variable unset?"))
		default:
			return cli.Misuse("%s is empty: is a variable unset?", name)
		}
	}
	var err error
	flags.Visit(func(f *flag.Flag) {
		if f.Value.String() == "" && !slices.Contains(mayBeEmpty[v.Name], f.Name) {
			err = cli.Misuse("--%s is empty: is a variable unset? Omit the flag, or give it a value", f.Name)
		}
	})
	return err
}

// noteTimesOfToday prints what a flag such as --time 14:00 was taken for. That depends on this machine's date and zone,
// which may not be the user's.
func noteTimesOfToday(flags *flag.FlagSet, call *cli.Call) {
	flags.Visit(func(f *flag.Flag) {
		if at, ok := f.Value.(*units.TimeValue); ok && at.Today {
			fmt.Fprintf(call.Err, "--%s is %s\n", f.Name, at)
		}
	})
}

// argumentNames returns the names of a verb's arguments as they appear in its help.
func argumentNames(v *cli.Verb) []string {
	var names []string
	words := strings.Fields(v.Args)
	for i := 0; i < len(words); i++ {
		if strings.HasPrefix(words[i], "--") {
			i++ // a flag, and its value
			continue
		}
		names = append(names, strings.Trim(words[i], "[]."))
	}
	return names
}
