package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	_ "github.com/ledgerkv/ledgerkv/interop/etcd/kubernetes/server"
)

// TestStorage runs Kubernetes' own tests, with another server in the place of the one that they
// start: in a copy of their module.
func TestStorage(t *testing.T) {
	const module = "k8s.io/apiserver"
	t.Setenv("GOWORK", "off") // -modfile does not work in a workspace
	run := func(args ...string) string {
		out, err := exec.Command("go", args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return strings.TrimSpace(string(out))
	}
	run("mod", "download", module) // no file that is built imports it
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "apiserver"), os.DirFS(run("list", "-m", "-f", "{{.Dir}}", module))))
	for from, to := range map[string]string{
		"testdata/test_server.go.txt": "apiserver/pkg/storage/etcd3/testserver/test_server.go",
		"go.mod":                      "go.mod",
		"go.sum":                      "go.sum",
	} {
		text, err := os.ReadFile(from)
		require.NoError(t, err)
		to = filepath.Join(dir, to)
		require.NoError(t, os.RemoveAll(to)) // it can't be written to
		require.NoError(t, os.WriteFile(to, text, 0o600))
	}
	mod := filepath.Join(dir, "go.mod")
	run("mod", "edit", "-replace="+module+"="+filepath.Join(dir, "apiserver"), mod)
	t.Log(run("test", "-count=1", "-timeout=8m", "-modfile="+mod, module+"/pkg/storage/etcd3"))
}
