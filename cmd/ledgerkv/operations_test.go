package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// TestOperationsPages runs every ledgerkv command in docs/operations in a shell, in the order of its page. Each must
// succeed, unless it is among the refusals. scenarios has what the commands expect to find.
func TestOperationsPages(t *testing.T) {
	t.Parallel()
	pages := os.DirFS("../../docs/operations")
	unused := maps.Clone(scenarios)
	require.NoError(t, fs.WalkDir(pages, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(name) != ".md" {
			return err
		}
		delete(unused, name)
		text, err := fs.ReadFile(pages, name)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newOperator(t).follow(pageCommands(string(text)), scenarios[name])
		})
		return err
	}))
	require.Empty(t, slices.Collect(maps.Keys(unused)), "scenarios without a page")
}

// invocation matches the program where a shell expects a command, whatever follows, and before a verb anywhere else.
var invocation = sync.OnceValue(func() *regexp.Regexp {
	var verbs []string
	for _, v := range program().Verbs {
		verbs = append(verbs, strings.Fields(v.Name)[0])
	}
	return regexp.MustCompile(`(^|[\n(;|&]|\b(do|then|if|until|while) |\b[A-Z_]+=\S+ | -- ) *(\S*/)?ledgerkv +[^\s#]` +
		`|\bledgerkv +(` + strings.Join(verbs, "|") + `)\b`)
})

var (
	codeInPage = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```|`([^`]+)`")
	// shellCommand matches a loop, or a line with its continuations.
	shellCommand = regexp.MustCompile(`(?m)^ *(?:for|while|until) .*\bdo\n(?s:.*?)^ *done\b.*|^(?:.*[\\|]\n)*.+`)
	// quotedName matches the name of a command in a diagram's label, or in the program's output.
	quotedName = regexp.MustCompile(`[>"](ledgerkv [a-z -]+)"`)
)

// pageCommands returns the ledgerkv commands in a page's code blocks and spans, and the exports between them.
func pageCommands(page string) (commands []string) {
	var found []string
	for _, m := range codeInPage.FindAllStringSubmatch(page, -1) {
		switch language, block, span := m[1], m[2], strings.Join(strings.Fields(m[3]), " "); {
		case span != "":
			if !slices.Contains(found, span) {
				found = append(found, span)
			}
		case language == "console":
			for _, step := range shellSteps(m[0]) {
				found = append(found, step.command)
			}
		case language == "mermaid", language == "":
			for _, name := range quotedName.FindAllStringSubmatch(block, -1) {
				found = append(found, name[1]+" --help")
			}
			block = quotedName.ReplaceAllString(block, "")
			fallthrough
		default:
			found = append(found, shellCommand.FindAllString(block, -1)...)
		}
	}
	for _, command := range found {
		if command = strings.TrimSpace(command); isExport(command) || invocation().MatchString(command) {
			commands = append(commands, command)
		}
	}
	return commands
}

func isExport(command string) bool { return strings.HasPrefix(command, "export LEDGERKV_") }

func TestEveryFormOfACommandInAPageIsFound(t *testing.T) {
	for _, command := range []string{
		"ledgerkv nonsense", "ledgerkv put a \\\n    b", "(umask 077; ledgerkv secret > s)", "A=b ledgerkv nonsense",
		"sudo -u ledgerkv ledgerkv status", "kubectl exec pod -- /ledgerkv nonsense", "id=$(ledgerkv nonsense)",
		"for n in 1 2; do\n    ledgerkv get $n\ndone", "until ledgerkv nonsense; do sleep 1; done",
	} {
		for _, language := range []string{"sh", "bash", ""} {
			page := "```" + language + "\nhelm install ledgerkv deploy/helm\n" + command + "\nls\n```\n"
			require.Equal(t, []string{command}, pageCommands(page))
		}
	}
	page := "Run `ledgerkv\nstatus` in `/etc/ledgerkv`.\n```console\n$ ledgerkv get a\n1\n```\n"
	require.Equal(t, []string{"ledgerkv status", "ledgerkv get a"}, pageCommands(page))
}

// scenario prepares what the commands of a page need. A page without one has a single node.
type scenario struct {
	// slow makes the short form skip setup and before, and only parse the commands that need nodes or their data.
	slow bool
	// files is like before, for what the commands "server", "secret" and "cert" read. Both forms run those.
	files preparations
	// setup runs first.
	setup func(*operator)
	// before has what happens before the first command that begins with the key.
	before preparations
}

type preparations map[string]func(*operator)

// runFor runs and removes the preparations for a command.
func (p preparations) runFor(o *operator, command string) {
	for prefix, prepare := range p {
		if strings.HasPrefix(command, prefix) {
			delete(p, prefix)
			prepare(o)
		}
	}
}

// operator follows a page in a directory of its own.
type operator struct {
	// members is the current cluster, and running has its processes.
	*members
	running map[int]*proc
	// home is the shell's working directory, and bin its whole PATH, so that it can't run a page's other programs.
	home, bin string
	env       []string
	// prelude runs before each command.
	prelude string
	// values has what to put in place of a page's placeholders and paths.
	values map[string]string
	// parseOnly is set for a slow scenario in the short form.
	parseOnly bool
}

// standIns replace the programs that the pages combine with ledgerkv.
const standIns = `
kubectl() {
	if [ "$1" != exec ]; then while read -r; do :; done; return; fi
	while [ "$1" != -- ]; do shift; done
	shift 2
	ledgerkv "$@"
}
age-keygen() { echo "$RECIPIENT"; }
`

func newOperator(t *testing.T) *operator {
	o := &operator{
		members: &members{session: session{t: t}, base: freeBase(t)},
		home:    t.TempDir(), bin: programDir(t), prelude: standIns,
	}
	o.endpoints = o.port(1, 1)
	o.values = map[string]string{"s3://backups/orders": o.path("archive"), "ARCHIVE": o.path("archive")}
	sleep, err := exec.LookPath("sleep")
	require.NoError(t, err)
	require.NoError(t, os.Symlink(sleep, filepath.Join(o.bin, "sleep")))
	return o
}

func (o *operator) path(name string) string { return filepath.Join(o.home, name) }

func (o *operator) follow(commands []string, s scenario) {
	files, before := maps.Clone(s.files), maps.Clone(s.before)
	o.parseOnly = tier.Pick(s.slow, false)
	switch {
	case o.parseOnly:
		before = nil
	case s.setup != nil:
		s.setup(o)
	case len(commands) > 0:
		o.startCluster(1)
	}
	for _, command := range commands {
		files.runFor(o, command)
		before.runFor(o, command)
		o.carryOut(command)
	}
	require.Empty(o.t, files, "the page no longer has these commands")
	require.Empty(o.t, before, "the page no longer has these commands")
}

var needsNoNode = regexp.MustCompile(`ledgerkv (server|secret|cert)\b`)

func (o *operator) carryOut(shown string) {
	command := strings.TrimSpace(shown + " " + omittedArguments[shown])
	for _, placeholder := range slices.Sorted(maps.Keys(o.values)) {
		word := regexp.MustCompile(`(\s)` + regexp.QuoteMeta(placeholder) + `(\s|$)`)
		command = word.ReplaceAllString(command, "${1}"+o.values[placeholder]+"${2}")
	}
	// A server's addresses are not this machine's, so it only checks its settings, and keeps the addresses for that.
	if !strings.Contains(command, "--init") && !strings.Contains(command, "--check") {
		command = strings.ReplaceAll(command, "ledgerkv server", "ledgerkv server --check")
	}
	if strings.Count(command, "ledgerkv ") != strings.Count(command, "ledgerkv server") || isExport(command) {
		command = o.onLoopback(command)
	}
	withoutComment, _, _ := strings.Cut(shown, " #")
	switch refusal := refusals[strings.TrimSpace(withoutComment)]; {
	case isExport(command):
		o.prelude += command + "\n"
	case o.parseOnly && !needsNoNode.MatchString(command):
		o.parse(command)
	case strings.Contains(command, "ledgerkv dev"):
		o.runDev(command)
	case refusal != "":
		output, err := o.shell(command)
		assert.Error(o.t, err, shown)
		assert.Contains(o.t, output, refusal, shown)
	default:
		output, err := o.shell(command)
		assert.NoError(o.t, err, "%s\n%s", shown, output)
	}
}

// parse lets the shell expand a command, and passes its arguments to the program's commands without running them.
func (o *operator) parse(command string) {
	const record = `ledgerkv() { printf '%s\0' "$@" >> calls; printf '\1' >> calls; }`
	output, err := o.shell(": > calls; " + record + "\n" + command)
	require.NoError(o.t, err, "%s\n%s", command, output)
	calls, err := os.ReadFile(o.path("calls"))
	require.NoError(o.t, err)
	p := program()
	for i, v := range p.Verbs {
		p.Verbs[i].Define = func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			v.Define(flags)
			return func(context.Context, *cli.Call) error { return nil }
		}
	}
	for call := range strings.SplitSeq(strings.TrimSuffix(string(calls), "\x00\x01"), "\x00\x01") {
		var errs strings.Builder
		status := p.Run(o.t.Context(), strings.Split(call, "\x00"), cli.Streams{Out: io.Discard, Err: &errs})
		assert.Zero(o.t, status, "%s\n%s", command, &errs)
	}
}

func (o *operator) shell(command string) (output string, err error) {
	ctx, cancel := context.WithTimeout(o.t.Context(), patience)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", o.prelude+command)
	shell.Dir = o.home
	shell.Env = slices.Concat(os.Environ(), o.env,
		[]string{asProgram + "=1", connect.EndpointsVariable + "=" + o.endpoints, "PATH=" + o.bin})
	shell.WaitDelay = patience
	printed, err := shell.CombinedOutput()
	o.t.Logf("$ %s\n%s", command, printed)
	return string(printed), err
}

var (
	anyAddress  = regexp.MustCompile(`\w+://\S*|[\w.\]-]*:\d+`)
	nodeAddress = regexp.MustCompile(`^(?:host-([a-e]):741|127\.0\.0\.1:74([1-5]))([1-3])$`)
)

// onLoopback replaces the addresses of the pages' nodes by those of the test's. It refuses all others, so that
// no command contacts anything that the test has not started.
func (o *operator) onLoopback(command string) string {
	return anyAddress.ReplaceAllStringFunc(command, func(address string) string {
		m := nodeAddress.FindStringSubmatch(address)
		require.NotNil(o.t, m, "the test has no stand-in for %s in: %s", address, command)
		node := strings.Index("abcde", m[1]) + strings.Index("12345", m[2]) + 1 // One of them is empty.
		return o.port(node, int(m[3][0]-'0'))
	})
}

// runDev runs "ledgerkv dev" on free ports until it is ready.
func (o *operator) runDev(command string) {
	command, _, _ = strings.Cut(command, " #")
	args := append(strings.Fields(command)[1:], "--base-port", strconv.Itoa(freeBase(o.t)))
	cmd := exec.Command(filepath.Join(o.bin, "ledgerkv"), args...)
	cmd.Dir = o.t.TempDir()
	p := startCommand(o.t, cmd)
	p.line(o.t, "ready leader=")
	p.signal(o.t, syscall.SIGTERM)
	assert.Zero(o.t, p.end(o.t), command)
}

// startCluster replaces the cluster by a new one. Up to three of its nodes are seeds. In flags, NODE is a node's name.
func (o *operator) startCluster(size int, flags ...string) {
	o.stopCluster()
	o.dir = o.t.TempDir()
	var seeds, endpoints []string
	for node := 1; node <= min(size, 3); node++ {
		seeds = append(seeds, o.port(node, 2))
		endpoints = append(endpoints, o.port(node, 1))
	}
	o.endpoints = strings.Join(endpoints, ",")
	if size > 1 {
		flags = append(flags, "--seeds", strings.Join(seeds, ","), "--allow-join",
			"--election", longElection.String(), "--heartbeat", "200ms", "--tick", "50ms")
	}
	for node := 1; node <= size; node++ {
		o.configure(node, flags...)
		o.startNode(node)
	}
	usesTLS := slices.Contains(flags, "--secret-file") || slices.Contains(flags, "--tls-ca")
	for node := 1; node <= size; node++ {
		o.awaitReady(node, usesTLS)
	}
}

func (o *operator) awaitReady(node int, usesTLS bool) {
	eventually(o.t, o.name(node)+" is ready", func() bool {
		if usesTLS {
			return strings.HasPrefix(securePage(o.port(node, 3), "/readyz"), "ok")
		}
		_, text := page(o.t, o.port(node, 3), "/readyz")
		return strings.HasPrefix(text, "ok")
	})
}

func (o *operator) nodeDir(node int) string { return filepath.Join(o.dir, o.name(node)) }

// configure writes a node's config.json.
func (o *operator) configure(node int, flags ...string) {
	args := []string{
		"server", "--init", "--dir", o.nodeDir(node), "--id", o.name(node), "--cluster", "orders", "--engine", "btree",
		"--client", o.port(node, 1), "--peer", o.port(node, 2), "--admin", o.port(node, 3),
	}
	for _, f := range flags {
		args = append(args, strings.ReplaceAll(f, "NODE", o.name(node)))
	}
	succeed(o.t, args...)
}

func (o *operator) startNode(node int, flags ...string) {
	o.running[node] = start(o.t, append([]string{"server", "--dir", o.nodeDir(node)}, flags...)...)
	o.running[node].line(o.t, fmt.Sprintf("n%d pid=", node))
}

func (o *operator) stopNode(node int) {
	o.running[node].signal(o.t, syscall.SIGKILL)
	o.running[node].end(o.t)
	delete(o.running, node)
}

func (o *operator) stopCluster() {
	for node := range o.running {
		o.stopNode(node)
	}
	o.running = map[int]*proc{}
}
