package cli

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/pflag"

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
	noteSecret := func(what, value string) {
		if text.Hidden(value) != nil {
			fmt.Fprintf(s.Err, "%s may be the cause: it has an invisible or typographic character\n", what)
		}
	}
	for i := 0; i < len(args); i++ {
		name, value, joined := strings.Cut(args[i], "=")
		if !secretFlag.MatchString(name) {
			note(fmt.Sprintf("the argument %.60q", args[i]), args[i])
			continue
		}
		if !joined && i+1 < len(args) {
			i++
			value = args[i]
		}
		noteSecret("the value of "+name, value)
	}
	for _, v := range os.Environ() {
		switch name, value, _ := strings.Cut(v, "="); {
		case !strings.HasPrefix(name, strings.ToUpper(p.Name)+"_"):
		case strings.HasSuffix(name, "_SECRET"): // It has a check of its own.
		case secretVariable.MatchString(name):
			noteSecret("the variable "+name, value)
		default:
			note("the variable "+name, value)
		}
	}
}

// These flags and variables take a secret, or the name of its file, for which people pass the secret itself.
var (
	secretFlag     = regexp.MustCompile(`^--?(secret-file|token|token-file|tls-key|etcd-key|etcd-user|identity)$`)
	secretFileFlag = regexp.MustCompile(`^--?(secret-file|token-file|tls-key|etcd-key|identity)$`)
	secretVariable = regexp.MustCompile(`_(SECRET_FILE|TOKEN|KEY)$`)
)

// splitSecret finds a flag for a secret's file that names none, and is followed by anything but a known flag. The
// shell may then have split the unquoted secret, whose rest begins at args[at]. If there is no such flag, name is "".
func splitSecret(flags *pflag.FlagSet, args []string) (name string, at int) {
	isFlag := func(a string) bool {
		name, _, _ := strings.Cut(strings.TrimLeft(a, "-"), "=")
		return strings.HasPrefix(a, "-") && flags.Lookup(name) != nil
	}
	for i, a := range args {
		name, file, joined := strings.Cut(a, "=")
		at := i + 1
		if !joined && at < len(args) {
			file = args[at]
			at++
		}
		if !secretFileFlag.MatchString(name) || !isFlag(a) || file == "" || at == len(args) || isFlag(args[at]) {
			continue
		}
		if _, err := os.Lstat(file); err != nil {
			return name, at
		}
	}
	return "", 0
}

// hasSecretValue reports whether a flag was given that takes a secret itself.
func hasSecretValue(flags *flag.FlagSet) (given bool) {
	flags.Visit(func(f *flag.Flag) {
		if name := dashed(f.Name); secretFlag.MatchString(name) && !secretFileFlag.MatchString(name) {
			given = true
		}
	})
	return given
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
