package cli

import (
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// noteHidden reports invisible characters in a command line that failed, and in the program's
// environment variables, as they may be the reason. It doesn't repeat what the error says.
func (p *Program) noteHidden(failure error, args []string, s Streams) {
	note := func(what, value string) {
		if err := text.Hidden(value); err != nil && !strings.Contains(failure.Error(), err.Error()) {
			fmt.Fprintf(s.Err, "%s may be the cause: %v\n", what, err)
		}
	}
	for _, a := range args {
		note(fmt.Sprintf("the argument %.60q", a), a)
	}
	for _, v := range os.Environ() {
		name, value, _ := strings.Cut(v, "=")
		// A note would quote the secret, which has a check of its own.
		if strings.HasPrefix(name, strings.ToUpper(p.Name)+"_") && !strings.HasSuffix(name, "_SECRET") {
			note("the variable "+name, value)
		}
	}
}

// checkDash refuses an argument that would be a flag with a plain dash. Word processors and web
// pages replace dashes.
func checkDash(flags *flag.FlagSet, a string) error {
	name, _, _ := strings.Cut(strings.TrimLeftFunc(a, func(r rune) bool { return r == '-' || text.IsDash(r) }), "=")
	if strings.HasPrefix(a, name) || flags.Lookup(name) == nil {
		return nil
	}
	return Misuse("expected %s, or -- before an argument that begins like this, %w", dashed(name), text.Hidden(a))
}
