package secure

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRelativeFilesAreReloadedAfterAChangeOfDirectory(t *testing.T) {
	f := newFiles(t, "c")
	f.node("n1")
	t.Chdir(f.dir)
	id, err := Load(Options{Cert: "n1.crt", Key: "n1.key", CA: "ca.crt"})
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	lookNow(id)
	id.current()
	require.NoError(t, id.failure)
}
