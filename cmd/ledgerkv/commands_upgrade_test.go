//go:build upgrade

package main

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
)

const commandScript = "testdata/commands.txt"

// TestCommandsMatchTheRelease runs a script with the program given by -released and with this one,
// each against its own nodes. The exit statuses are the same, and no JSON field is lost or changes
// its type.
func TestCommandsMatchTheRelease(t *testing.T) {
	t.Parallel()
	require.NotEmpty(t, *released, "pass the program of the last release with -released")
	script := readCommandScript(t)
	var before, after []result
	runScript := func(program string, results *[]result) func(*testing.T) {
		return func(t *testing.T) {
			s := newScriptRun(t, program)
			s.isRelease = program == *released
			for _, line := range script {
				*results = append(*results, s.run(line))
			}
		}
	}
	var runs sync.WaitGroup
	runs.Go(func() { t.Run("release", runScript(*released, &before)) })
	runs.Go(func() { t.Run("build", runScript(os.Args[0], &after)) })
	runs.Wait()

	for i, line := range script[:min(len(before), len(after))] { // a run that stopped early has failed
		want := before[i]
		got := after[i]
		assert.Equal(t, line.status, want.status, "%s, with the release: %s", line.place, want.err)
		if line.maySucceed && got.status == 0 {
			continue
		}
		assert.Equal(t, want.status, got.status, "%s: %s", line.place, got.err)
		if !strings.Contains(line.place, " -o json") {
			continue
		}
		lost := jsonFieldTypes(t, line, want.out)
		assert.True(t, len(lost) > 0 || want.status != 0, "%s: the release printed nothing", line.place)
		for field := range jsonFieldTypes(t, line, got.out) {
			delete(lost, field)
		}
		// The changelog announces this loss.
		maps.DeleteFunc(lost, func(field string, _ bool) bool { return strings.Contains(field, ".downgrade") })
		assert.Empty(t, slices.Sorted(maps.Keys(lost)), "%s: these fields are missing in %s", line.place, got.out)
	}
}

// scriptLine is a command of the script, whose first lines explain the syntax.
type scriptLine struct {
	place                  string
	status                 int
	maySucceed, background bool
	args                   []string
	input, variable        string
}

func readCommandScript(t *testing.T) (script []scriptLine) {
	text, err := os.ReadFile(commandScript)
	require.NoError(t, err)
	for i, text := range strings.Split(string(text), "\n") {
		if text == "" || text[0] == '#' {
			continue
		}
		line := scriptLine{place: fmt.Sprintf("%s:%d: %s", commandScript, i+1, text)}
		text, line.background = strings.CutSuffix(text, " &")
		text, line.variable, _ = strings.Cut(text, " > $")
		text, line.input, _ = strings.Cut(text, " < ")
		status, text, _ := strings.Cut(text, " ")
		status, line.maySucceed = strings.CutSuffix(status, "|0")
		line.status, err = strconv.Atoi(status)
		require.NoError(t, err, line.place)
		words := csv.NewReader(strings.NewReader(text))
		words.Comma = ' '
		line.args, err = words.Read()
		require.NoError(t, err, line.place)
		script = append(script, line)
	}
	return script
}

// scriptRun is the state of the script for one program.
type scriptRun struct {
	t            *testing.T
	program, dir string
	isRelease    bool
	variables    map[string]string
	background   []*proc
}

func newScriptRun(t *testing.T, program string) *scriptRun {
	program, err := filepath.Abs(program)
	require.NoError(t, err)
	base := freeBase(t)
	variables := map[string]string{"BASE": strconv.Itoa(base), "PROGRAM": program}
	for node := 1; node <= 3; node++ {
		for i, port := range []string{"CLIENT", "PEER", "ADMIN", "ETCD"} {
			variables[fmt.Sprint(port, node)] = fmt.Sprintf("127.0.0.1:%d", base+10*node+i+1)
		}
	}
	return &scriptRun{t: t, program: program, dir: t.TempDir(), variables: variables}
}

func (s *scriptRun) run(line scriptLine) result {
	if line.args[0] == "STOP" {
		last := s.background[len(s.background)-1]
		s.background = s.background[:len(s.background)-1]
		last.signal(s.t, syscall.SIGTERM)
		return result{status: last.end(s.t), err: last.errs.String()}
	}
	ctx := s.t.Context() // A server runs for many lines, each of which has its own deadline.
	if !line.background {
		ctx = patient(s.t)
	}
	cmd := exec.CommandContext(ctx, s.program)
	cmd.Dir = s.dir
	for _, arg := range line.args {
		if strings.HasPrefix(arg, "+--") {
			if s.isRelease {
				continue
			}
			arg = arg[1:]
		}
		cmd.Args = append(cmd.Args, os.Expand(arg, func(name string) string {
			require.Contains(s.t, s.variables, name, line.place)
			return s.variables[name]
		}))
	}
	if line.background {
		p := startCommand(s.t, cmd)
		s.background = append(s.background, p)
		return result{out: p.line(s.t, "")}
	}
	var out, errs strings.Builder
	cmd.Env = append(os.Environ(), asProgram+"=1",
		connect.EndpointsVariable+"="+s.variables["CLIENT1"], "LEDGERKV_TOKEN="+s.variables["TOKEN"])
	cmd.Stdin = strings.NewReader(strings.NewReplacer(`\n`, "\n", `\xff`, "\xff").Replace(line.input))
	cmd.Stdout = &out
	cmd.Stderr = &errs
	if err := cmd.Run(); err != nil {
		require.ErrorAs(s.t, err, new(*exec.ExitError), line.place)
	}
	if name, field, isField := strings.Cut(line.variable, "."); isField {
		var object map[string]json.RawMessage
		require.NoError(s.t, json.Unmarshal([]byte(out.String()), &object), "%s: %s", line.place, &errs)
		s.variables[name] = strings.Trim(string(object[field]), `"`)
	} else if name != "" {
		s.variables[name] = strings.TrimSpace(out.String())
	}
	return result{cmd.ProcessState.ExitCode(), out.String(), errs.String()}
}

// jsonFieldTypes returns the path and type of each value in a sequence of JSON documents, such as
// ".items[].key string".
func jsonFieldTypes(t *testing.T, line scriptLine, text string) map[string]bool {
	fields := map[string]bool{}
	var walk func(path string, value any)
	walk = func(path string, value any) {
		fields[fmt.Sprintf("%s %T", cmp.Or(path, "."), value)] = true
		switch value := value.(type) {
		case map[string]any:
			for name, child := range value {
				walk(path+"."+name, child)
			}
		case []any:
			for _, child := range value {
				walk(path+"[]", child)
			}
		}
	}
	for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
		var document any
		require.NoError(t, d.Decode(&document), "%s: %s", line.place, text)
		walk("", document)
	}
	return fields
}
