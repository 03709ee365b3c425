package table

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// A migration that queries its own table waits for its own pass. That query looks like any other, so all calls stop
// waiting for a pass while it is stalled in a migration's function. The pass itself continues.

const (
	// stallTime is how long a migration's function may take for one row before its pass counts as stalled.
	stallTime = 30 * time.Second
	// stallCheckInterval is how often a waiting call looks for a stall.
	stallCheckInterval = time.Second
)

var errStalled = fmt.Errorf("a migration has spent over %v on one row; it must not query its own table", stallTime)

// stalls counts the calls of migrations that have been running for stallTime.
type stalls struct{ count atomic.Int32 }

// during runs the migrations of one row.
func (s *stalls) during(migrate func()) {
	timer := time.AfterFunc(stallTime, func() { s.count.Add(1) })
	defer func() {
		if !timer.Stop() {
			s.count.Add(-1)
		}
	}()
	migrate()
}

// wait is run.wait, but fails with errStalled during a stall.
func (s *stalls) wait(ctx context.Context, run *taskRun) error {
	ticker := time.NewTicker(stallCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-run.done:
			return run.err
		case <-ctx.Done():
			return fmt.Errorf("gave up waiting for a migration, which continues in the background: %w", ctx.Err())
		case <-ticker.C:
			if s.count.Load() > 0 {
				return errStalled
			}
		}
	}
}
