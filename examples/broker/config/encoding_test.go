package config_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
)

func TestAFileIsUTF8OrHasAMarkButCommentsHoldAnyBytes(t *testing.T) {
	t.Parallel()
	const setting = "storePathRootDir=/Büro#1\r\n"
	in16 := func(mark unicode.BOMPolicy) string {
		wide, err := unicode.UTF16(unicode.LittleEndian, mark).NewEncoder().String("# mine\r\n" + setting)
		require.NoError(t, err)
		return wide
	}
	for _, file := range []string{in16(unicode.UseBOM), "# \xc5\xe4\x00\x95\\\n  ! \xff\n" + setting} {
		c, err := config.Parse(file)
		require.NoError(t, err)
		require.Equal(t, "/Büro#1", c.Root)
	}
	included := filepath.Join(t.TempDir(), "tls.properties")
	for _, file := range []string{
		in16(unicode.IgnoreBOM), "# \xfc\r\nstorePathRootDir=/B\xfcro", "\nstorePathRootDir=/a #\xfc", "\ufeff\nk\xfc=1",
	} {
		_, err := config.Parse(file)
		require.ErrorContains(t, err, "line 2: the text is not UTF-8", "%q", file)
		require.NoError(t, os.WriteFile(included, []byte(file), 0o600))
		_, _, err = config.LoadTLS(included)
		require.ErrorContains(t, err, "tls.properties, line 2: the text is not UTF-8", "%q", file)
	}
}
