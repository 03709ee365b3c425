package interleave

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	module = "github.com/ledgerkv/ledgerkv/"
	// here is this package's directory in the module.
	here = "internal/harness/interleave"
)

// skippedDirs are the directories that get no scheduling points: the scheduler itself, and the code
// that tests depend on.
var skippedDirs = []string{
	here + "/atomic", here + "/point", here + "/sync", "internal/harness/sim", "internal/harness/chaos",
	"bench", "cmd", "examples",
}

// Overlay returns the files of the module below root that differ in a build with scheduling points,
// by relative path. They import this package's sync and atomic instead of the standard ones.
// changed are files that replace those in the tree; they are in the result, too.
func Overlay(root string, changed map[string]string) (map[string]string, error) {
	files := map[string]string{}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		name := filepath.ToSlash(rel)
		if entry.IsDir() {
			if (name != "." && strings.HasPrefix(entry.Name(), ".")) || slices.Contains(skippedDirs, name) {
				return filepath.SkipDir
			}
			return nil
		}
		text, ok := changed[name]
		if !ok && strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") {
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			text = string(b)
		}
		if with := withPoints(name, text); ok || with != text {
			files[name] = with
		}
		return nil
	})
	return files, err
}

// withPoints rewrites a file for a build with scheduling points.
func withPoints(name, text string) string {
	if strings.HasPrefix(name, here+"/") {
		return strings.Replace(text, "\nconst stops = false\n", "\nconst stops = true\n", 1)
	}
	for _, p := range []string{"sync", "sync/atomic"} {
		replacement := `"` + module + here + "/" + strings.TrimPrefix(p, "sync/") + "\"\n"
		text = strings.Replace(text, "\n\t\""+p+"\"\n", "\n\t"+replacement, 1)
		text = strings.Replace(text, "\nimport \""+p+"\"\n", "\nimport "+replacement, 1)
	}
	return text
}

// WriteOverlay writes replacements for files below root to dir, and returns the path of the file to
// pass to the go command's -overlay flag.
func WriteOverlay(root, dir string, files map[string]string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := map[string]string{}
	for name, text := range files {
		aside := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(aside, []byte(text), 0o644); err != nil {
			return "", err
		}
		replace[filepath.Join(root, filepath.FromSlash(name))] = aside
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, b, 0o644)
}

// rerunWithPoints rebuilds the package in the working directory with scheduling points, and runs
// the test in it.
func rerunWithPoints(t *testing.T) {
	t.Helper()
	ctx, dir := t.Context(), t.TempDir()
	if deadline, ok := t.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-time.Second))
		defer cancel()
	}
	out, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatalf("asking the go command where the module is: %v", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(out)))
	files, err := Overlay(root, nil)
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := WriteOverlay(root, dir, files)
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(dir, "with-points.test")
	// No flag here may change how dependencies are compiled (as -trimpath does), or they are all built again.
	run(ctx, t, "go", "test", "-c", "-tags=long", "-vet=off", "-buildvcs=false",
		"-ldflags=-s -w", "-overlay", overlay, "-o", bin, ".")
	for *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Log(run(ctx, t, bin, "-test.run", "^"+t.Name()+"$", "-test.v", fmt.Sprintf("-interleave.seed=%d", *seed)))
}

// run runs a command and returns its output, which it logs if the command fails.
func run(ctx context.Context, t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		t.Fatal(fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out))
	}
	return string(out)
}
