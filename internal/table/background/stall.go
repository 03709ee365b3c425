package background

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

// Owner stands for the Table and the DB that do some work.
type Owner struct {
	// stalled counts the calls of migrations that have been running for stallTime.
	stalled atomic.Int32
}

// Migrating runs the migrations of one row.
func (o *Owner) Migrating(migrate func()) {
	timer := time.AfterFunc(stallTime, func() { o.stalled.Add(1) })
	defer func() {
		if !timer.Stop() {
			o.stalled.Add(-1)
		}
	}()
	migrate()
}

// WaitUnlessStalled is Wait, but fails during a stall.
func (r *Run) WaitUnlessStalled(ctx context.Context) error {
	ticker := time.NewTicker(stallCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-r.done:
			return r.err
		case <-ctx.Done():
			return fmt.Errorf("gave up waiting for a migration, which continues in the background: %w", ctx.Err())
		case <-ticker.C:
			if r.owner.stalled.Load() > 0 {
				return errStalled
			}
		}
	}
}
