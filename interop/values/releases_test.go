package values

import (
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// reader is the release that must be able to read every new row.
const reader = "e821115"

// sources has the paths of each release's codecs. The rest of a release only stores their bytes.
var sources = map[string][]string{
	"5f15072": {"kv/table/codec.go", "internal/msgpackscan/"},
	"4583a7c": {"internal/api/rowcodec/", "internal/base/msgpackscan/"},
	"7f3f550": {"internal/table/rowcodec/", "internal/base/msgpackscan/"},
	"81d5824": {"internal/table/rowcodec/", "internal/base/msgpackscan/"},
	"c569e0b": {"internal/table/rowcodec/", "internal/base/msgpackscan/"},
	"6eff4b1": {"internal/table/rowcodec/", "internal/base/msgpackscan/"},
	"0dd2fc3": {"internal/table/rowcodec/", "internal/base/msgpackscan/"},
	"e3f7470": {"internal/table/rowcodec/", "internal/base/msgpackscan/"},
	"b0cc290": {"internal/table/rowcodec/", "internal/base/msgpackscan/"},
	"e821115": {"internal/table/rowcodec/", "internal/base/msgpackscan/"},
}

// releases has the codecs by release and format. It is set only in the binary that rerunWithReleases builds.
var releases map[string]map[string]codec

// rerunWithReleases runs the test in a binary that also has the released codecs. Go links only one version of a
// module, so an overlay adds them as packages of this one, with nothing but their import paths changed.
func rerunWithReleases(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{
		"register_test.go":        "testdata/register.go.txt",
		"5f15072/table/export.go": "testdata/export.go.txt",
	}
	imports := regexp.MustCompile(`("github.com/ledgerkv/ledgerkv)/.*/(\w+")`)
	for commit, paths := range sources {
		list := run(t, "git", append([]string{"ls-tree", "--full-tree", "--name-only", commit}, paths...)...)
		for name := range strings.FieldsSeq(list) {
			if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				continue
			}
			text := imports.ReplaceAllString(run(t, "git", "show", commit+":"+name), "$1/interop/values/"+commit+"/$2")
			target := path.Join(commit, path.Base(path.Dir(name)), path.Base(name))
			files[target] = filepath.Join(dir, strings.ReplaceAll(target, "/", "-"))
			require.NoError(t, os.WriteFile(files[target], []byte(text), 0o600))
		}
	}
	data, err := json.Marshal(map[string]any{"Replace": files})
	require.NoError(t, err)
	overlay := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(overlay, data, 0o600))
	t.Log(run(t, "go", "test", "-v", "-count=1", "-vet=off", "-overlay", overlay, "-run", "^"+t.Name()+"$", "."))
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}
