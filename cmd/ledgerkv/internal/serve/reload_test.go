package serve

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/logging"
)

func TestAReloadThatLowersTheLogLevelIsLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		var level slog.LevelVar
		level.Set(slog.LevelWarn)
		log, flush := logging.Queued(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: &level})))
		log.Info("suppressed")
		flush()
		level.Set(slog.LevelInfo)
		(&reloader{log: log, level: &level}).report(t.Context(), slog.LevelInfo, "reloaded")
		flush()
		require.Contains(t, out.String(), "msg=reloaded")
	})
}
