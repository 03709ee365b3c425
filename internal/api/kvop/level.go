package kvop

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvcode"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The kinds of read levels.
const (
	LevelLinearizable    model.LevelKind = kvcode.LevelLinearizable
	LevelLocal           model.LevelKind = kvcode.LevelLocal
	LevelLease           model.LevelKind = kvcode.LevelLease
	LevelAtLeastIndex    model.LevelKind = kvcode.LevelAtLeastIndex
	LevelAtLeastRevision model.LevelKind = kvcode.LevelAtLeastRevision
	LevelMaxStaleness    model.LevelKind = kvcode.LevelMaxStaleness
)

// Staleness returns the duration of a level of the kind LevelMaxStaleness.
func Staleness(l model.ReadLevel) time.Duration { return time.Duration(l.Bound) }

// AllowsStale reports whether a read at the level may miss writes that were complete when it began.
func AllowsStale(l model.ReadLevel) bool { return l.Kind != LevelLinearizable && l.Kind != LevelLease }
