package connect

import (
	"os"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
)

// This file writes the command lines that a verb prints for its user to paste.

// Line returns a command line for a shell. If the verb connects to a cluster, the line reaches that of call.
//
// words are flags and arguments, which Line quotes. Put "--" before arguments that may begin with a dash: it is printed
// only if one does. Pass on other flags of call, such as --group or --archive, with [cli.Call.Given].
func Line(call *cli.Call, verb string, words ...string) string {
	flags, args := words, []string(nil)
	if i := slices.Index(words, "--"); i >= 0 {
		flags, args = words[:i], words[i+1:]
	}
	if slices.ContainsFunc(args, func(a string) bool { return strings.HasPrefix(a, "-") }) {
		words = slices.Concat(flags, connection(call, verb), []string{"--"}, args)
	} else {
		words = slices.Concat(args, flags, connection(call, verb))
	}
	return call.Invocation() + " " + verb + quoted(words)
}

// quoted returns words for a shell, each after a space.
func quoted(words []string) string {
	var b strings.Builder
	for _, word := range words {
		b.WriteString(" " + output.ShellQuoted(word))
	}
	return b.String()
}

// connectionFlags select a cluster and a user. --token is not among them, because the output may be kept in a log.
var connectionFlags = []struct{ name, variable string }{
	{"endpoints", EndpointsVariable},
	{"cluster", ""},
	{"secret-file", config.SecretFileVariable},
	{"tls-ca", CAVariable},
	{"tls-cert", CertVariable},
	{"tls-key", KeyVariable},
	{"token-file", ""},
}

// connection returns the flags with which a verb reaches the cluster of call. They include the values of variables,
// because the line may be pasted into another shell, whose variables select another cluster.
func connection(call *cli.Call, verb string) (words []string) {
	connects := func(verb string) bool {
		flags := call.VerbFlags(verb)
		return flags != nil && flags.Lookup("endpoints") != nil
	}
	if !connects(call.Verb) || !connects(verb) {
		return nil
	}
	for _, f := range connectionFlags {
		given := call.Given(f.name)
		if given == nil {
			given = []string{"--" + f.name, os.Getenv(f.variable)}
		}
		if given[1] == "" {
			continue
		}
		if strings.HasSuffix(f.name, "-file") || f.name == "tls-key" {
			if file, err := os.Stat(given[1]); err != nil || !file.Mode().IsRegular() {
				continue // People pass a secret where its file is expected, and a pipe ends with this command.
			}
		}
		words = append(words, given...)
	}
	return words
}
