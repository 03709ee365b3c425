package config

import (
	"log/slog"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// systemClock is the default Clock.
type systemClock struct{}

// Monotonic keeps advancing while the computer is suspended, if the system has such a clock.
func (systemClock) Monotonic() raft.Monotonic { return raft.Monotonic(clock.System().Now()) }

// Wall returns the time of day.
func (systemClock) Wall() int64 { return time.Now().UnixNano() }

var suspendsMissing sync.Once

// LogMissingSuspends logs, once per process, if the node uses the system clock and that clock stops
// while the computer is suspended.
func LogMissingSuspends(c model.Clock, log *slog.Logger) {
	if err := clock.System().Missing(); err != nil && c == (systemClock{}) {
		suspendsMissing.Do(func() {
			log.Info("this system has no clock that counts suspends: "+
				"after a suspend, lease reads and bounded-staleness reads on this node may be too stale", "err", err)
		})
	}
}
