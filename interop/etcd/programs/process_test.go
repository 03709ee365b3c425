package programs

import (
	"context"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

const (
	// patience bounds a program that is run to its end, and waitLimit the wait for a condition.
	patience  = 10 * time.Minute
	waitLimit = 2 * time.Minute
	poll      = 50 * time.Millisecond
)

// The paths of the programs that TestMain builds.
var ledgerkv, etcdctl string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "programs")
	if err != nil {
		log.Panic(err)
	}
	defer os.RemoveAll(dir)
	ledgerkv, err = testproc.LedgerKV.Build(context.Background(), dir)
	if err != nil {
		log.Panic(err)
	}
	etcdctl = filepath.Join(dir, "etcdctl")
	if out, err := try("", "go", "build", "-ldflags=-s", "-o", etcdctl, "go.etcd.io/etcd/etcdctl/v3"); err != nil {
		log.Panicf("building etcdctl: %v\n%s", err, out)
	}
	for _, variable := range os.Environ() { // none may lead to another cluster
		name, _, _ := strings.Cut(variable, "=")
		if regexp.MustCompile(`^(ETCD|LEDGERKV_|HELM_|KUBECONFIG|KUBERNETES_)`).MatchString(name) {
			os.Unsetenv(name)
		}
	}
	m.Run()
}

// try runs a program to completion, and returns all of its output.
func try(input, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// run is try for a program that has to succeed.
func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := try("", program, args...)
	require.NoError(t, err, "%s %q\n%s", filepath.Base(program), args, out)
	return out
}

// process is a program in the background. It is killed when the test ends.
type process struct {
	*testproc.Process
	t *testing.T
}

func start(t *testing.T, program string, args ...string) *process {
	t.Helper()
	cmd := exec.Command(program, args...)
	_, err := cmd.StdinPipe() // for --until-stdin-closes
	require.NoError(t, err)
	return &process{Process: testproc.Start(t, cmd), t: t}
}

// await waits until the output matches a regular expression.
func (p *process) await(pattern string) {
	p.t.Helper()
	printed := regexp.MustCompile(pattern)
	for limit := time.After(waitLimit); !printed.MatchString(p.Output()); {
		select {
		case <-time.After(poll):
		case <-p.Done():
			require.Regexp(p.t, printed, p.Output(), "it has ended: %v", p.Wait())
		case <-limit:
			p.t.Fatalf("expected %q", pattern)
		}
	}
}

// stop sends a signal and waits for the end.
func (p *process) stop(signal os.Signal) error {
	defer time.AfterFunc(waitLimit, p.Kill).Stop()
	return p.Stop(signal)
}
