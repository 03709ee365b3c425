package listen_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
)

// TestAPortWithoutTLSIsWarnedOf, once, if other machines can reach it.
func TestAPortWithoutTLSIsWarnedOf(t *testing.T) {
	for _, c := range []struct {
		address string
		plain   bool
		want    int
	}{{"0.0.0.0:0", true, 1}, {":0", true, 1}, {"0.0.0.0:0", false, 0}, {"127.0.0.1:0", true, 0}, {"localhost:0", true, 0}} {
		var log bytes.Buffer
		l, err := listen.Open("client", c.address, c.plain, slog.New(slog.NewTextHandler(&log, nil)))
		require.NoError(t, err)
		require.NoError(t, l.Close())
		require.Equal(t, c.want, strings.Count(log.String(), "level=WARN"), "%s: %s", c.address, log.String())
		if c.want > 0 {
			require.Contains(t, log.String(), "without TLS")
			require.Contains(t, log.String(), "port=client")
		}
	}
}
