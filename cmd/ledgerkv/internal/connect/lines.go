package connect

import (
	"os"
	"regexp"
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

// GoBackLine returns the line that puts an archived group, given as NAME@ID, in the place of a name's group.
func GoBackLine(call *cli.Call, name, earlier string) string {
	return Line(call, "group restore", "--from", earlier, "--replace", "--", name)
}

// advice matches a command in a message, up to the punctuation that ends it. A colon or a period within a word is part
// of an address or a name.
var advice = regexp.MustCompile(`(?:^|[\s"'(])ledgerkv((?: (?:[^\s"'(),;:.]|[:.][^\s"'(),;])+)+)`)

// Complete makes the commands that a message advises reach the cluster of call. The library and the nodes, which write
// most messages, don't know how their reader has connected.
func Complete(call *cli.Call, message string) string {
	var b strings.Builder
	for {
		at := advice.FindStringSubmatchIndex(message)
		if at == nil {
			return b.String() + message
		}
		rest, _, _ := strings.Cut(message[at[2]:], "\n")
		words := strings.Fields(message[at[2]:at[3]])
		verb, n := commandIn(call, words)
		end := at[2] + len(strings.Join(words[:n], " ")) + min(n, 1)
		command := message[:end]
		if own, _ := call.FindVerb(call.Verb); own != nil && own.Args == "ARCHIVE" && slices.Contains(words[:n], own.Args) {
			archive := append(call.Args[:1:1], call.Given("recipient")...)
			command = message[:at[2]] + strings.Replace(message[at[2]:end], " "+own.Args, quoted(archive), 1)
		}
		b.WriteString(command)
		if flags := quoted(connection(call, verb)); !strings.Contains(rest, flags) { // Line has added them otherwise.
			b.WriteString(flags)
		}
		message = message[end:]
	}
}

// commandIn returns the verb with which words begin, and how many of them are the command. n is 0 if they are prose.
func commandIn(call *cli.Call, words []string) (verb string, n int) {
	for n = min(2, len(words)); n > 0; n-- {
		verb = strings.Join(words[:n], " ")
		v, flags := call.FindVerb(verb)
		if v == nil {
			continue
		}
		if v.Max == 0 && (len(words) == n || !strings.HasPrefix(words[n], "-")) {
			return verb, n // as in "ledgerkv status shows why"
		}
		args := 0
		for i := n; i < len(words); i++ {
			name, isFlag := strings.CutPrefix(words[i], "--")
			switch f := flags.Lookup(name); {
			case !isFlag || f == nil:
				args++
			case f.DefValue != "false" && i == len(words)-1:
				return verb, i // Its value is quoted.
			case f.DefValue != "false":
				i++ // its value
			}
		}
		if args > max(v.Min, min(v.Max, 1)) {
			return "", 0
		}
		return verb, len(words)
	}
	return "", 0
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
		_, flags := call.FindVerb(verb)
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
