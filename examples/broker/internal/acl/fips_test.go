package acl

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAccountsAreRefusedInStrictFIPSMode(t *testing.T) {
	if !fips140.Enforced() { // The mode is fixed when a process starts.
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	_, err := Parse(nil)
	require.ErrorContains(t, err, "fips140=only")
}
