package kvop

import (
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The kinds of read levels.
const (
	LevelLinearizable    model.LevelKind = 0
	LevelLocal           model.LevelKind = 1
	LevelLease           model.LevelKind = 2
	LevelAtLeastIndex    model.LevelKind = 3
	LevelAtLeastRevision model.LevelKind = 4
	LevelMaxStaleness    model.LevelKind = 5
)

// Staleness returns the duration of a level of the kind LevelMaxStaleness.
func Staleness(l model.ReadLevel) time.Duration { return time.Duration(l.Bound) }

// AllowsStale reports whether a read at the level may miss writes that were complete when it began.
func AllowsStale(l model.ReadLevel) bool { return l.Kind != LevelLinearizable && l.Kind != LevelLease }
