package programs

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestImportCommand follows one cluster into another while the leaders of both are killed.
func TestImportCommand(t *testing.T) {
	from, to := startCluster(t, 3), startCluster(t, 3)
	put := func(key string) { // once, however often it is tried
		script := fmt.Sprintf("version(%q) = \"0\"\n\nput %s value\n\n\n", key, key)
		require.Eventually(t, func() bool {
			_, err := try(script, etcdctl, "--endpoints", from.urls(), "txn")
			return err == nil
		}, waitLimit, poll)
	}
	command := []string{"import-etcd", "--endpoints", to.clients(), "--timeout", waitLimit.String()}
	put("a")
	leader := from.leader()
	follow := start(t, ledgerkv, append(command, "--follow", leader.etcd+","+from.urls())...)
	follow.await("up to revision 2\n")
	leader.stop(os.Kill)
	put("b")
	to.leader().stop(os.Kill)
	put("c")
	follow.await("up to revision 4\n")
	require.NoError(t, follow.stop(os.Interrupt))
	require.Contains(t, follow.Output(), "copied everything up to revision 4 ")
	require.Equal(t, "a\nvalue\nb\nvalue\nc\nvalue", run(t, etcdctl, "--endpoints", to.urls(), "get", "--prefix", ""))

	for want, args := range map[string][]string{
		"not empty":            {from.urls()},
		"the store itself":     {to.urls(), "--overwrite"},
		"not a snapshot":       {"go.mod"},
		"found a directory":    {"testdata"},
		"file that exists":     {"missing.db"},
		"needs a running etcd": {"go.mod", "--follow"},
	} {
		out, err := try("", ledgerkv, append(command, args...)...)
		require.Error(t, err, args)
		require.Contains(t, out, want)
	}
}
