package testproc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
)

// Program is a main package of this repository.
type Program struct {
	dir      string // relative to the root of the repository
	variable string // the environment variable that names a prebuilt executable
}

// The programs that tests run.
var (
	LedgerKV = Program{"cmd/ledgerkv", "LEDGERKV_BIN"}
	Broker   = Program{"examples/broker", "LEDGERKV_BROKER_BIN"}
	Guide    = Program{"examples/guide", "LEDGERKV_GUIDE_BIN"}
	Orders   = Program{"internal/harness/chaos/deploy/orders", "LEDGERKV_ORDERS_BIN"}
)

// Build returns the absolute path of the program's executable. If the program's environment variable
// is set, that is the path, so that many test binaries can share one build. Otherwise Build compiles
// the program into dir without cgo, like a release. Call it once, for example in TestMain.
func (p Program) Build(ctx context.Context, dir string) (string, error) {
	if built := os.Getenv(p.variable); built != "" {
		if !filepath.IsAbs(built) {
			return "", fmt.Errorf("testproc: expected an absolute path in %s, found %q", p.variable, built)
		}
		found, err := exec.LookPath(built)
		if err != nil {
			return "", fmt.Errorf("testproc: %s: %w", p.variable, err)
		}
		return found, nil
	}
	root, err := repositoryRoot()
	if err != nil {
		return "", err
	}
	built, err := filepath.Abs(filepath.Join(dir, path.Base(p.dir)))
	if err != nil {
		return "", err
	}
	if runtime.GOOS == "windows" {
		built += ".exe"
	}
	build := exec.CommandContext(ctx, "go", "build", "-C", root, "-ldflags=-s -w", "-o", built, "./"+p.dir)
	// The command is a module of its own, so it needs the workspace even if the caller runs without.
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=auto")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("testproc: building %s: %w\n%s", p.dir, err, out)
	}
	return built, nil
}

func repositoryRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, LedgerKV.dir, "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("testproc: expected a working directory inside the repository")
		}
		dir = parent
	}
}
