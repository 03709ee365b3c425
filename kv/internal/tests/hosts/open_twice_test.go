package hosts_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestASecondOpenInOneProcessBlamesNoOther(t *testing.T) {
	t.Parallel()
	opts := kv.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	s, err := kv.Open(opts)
	require.NoError(t, err)
	defer s.Close()
	_, err = kv.Open(opts)
	require.ErrorContains(t, err, "already open in this process")
	require.NotContains(t, err.Error(), "another process")
}
