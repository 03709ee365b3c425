package backup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

func TestTheAdviceAfterARestoreHasNoWildcardSeed(t *testing.T) {
	for _, peer := range []string{"0.0.0.0:7412", "[::]:7412", ":7412"} {
		_, join := startCommands(config.Source{Dir: "data"}, &config.Config{ID: "n1", Peer: peer})
		require.Regexp(t, `--seeds \S+:7412'?$`, join)
		require.NotRegexp(t, `0\.0\.0\.0:|\[::\]`, join)
	}
}
