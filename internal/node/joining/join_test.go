package joining

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

func TestAStuckJoinerAdvisesALastResortAlthoughItsErrorsVary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &process.Process{Opts: config.Options{Clock: nodetest.BubbleClock{}}}
		j := newJoiner(&Joining{Runtime: &replica.Runtime{Process: p}})
		const advice = "; if it is lost, empty it"
		stuckFor := func(seconds int) (status string) {
			for port := range seconds {
				time.Sleep(time.Second)
				status = j.withholdLastResort(fmt.Sprintf("port %d: connection reset%s", port, advice))
			}
			return status
		}
		require.NotContains(t, stuckFor(59), advice)
		require.Contains(t, stuckFor(2), advice)
		require.Equal(t, "catching up", j.withholdLastResort("catching up"))
		require.NotContains(t, stuckFor(59), advice)
	})
}
