package model

import (
	"fmt"
	"math"
	"time"
)

// LevelKind is the kind of a ReadLevel. Its numbers are sent on the client port.
type LevelKind uint8

// The kinds of levels. Use Linearizable, Local and so on instead.
const (
	LevelLinearizable    LevelKind = 0
	LevelLocal           LevelKind = 1
	LevelLease           LevelKind = 2
	LevelAtLeastIndex    LevelKind = 3
	LevelAtLeastRevision LevelKind = 4
	LevelMaxStaleness    LevelKind = 5
)

// ReadLevel says how recent the state has to be that a read sees. Make it with Linearizable (the
// zero value), Lease, Local, AtLeastIndex, AtLeastRevision or MaxStaleness. Levels are comparable.
type ReadLevel struct {
	Kind LevelKind
	// Bound is the index, the revision or the staleness in nanoseconds; otherwise 0.
	Bound uint64
}

// The levels without a bound. Don't assign to them.
var (
	// Linearizable: the read sees every write that completed before it began. It costs a round of
	// messages to a quorum, shared by concurrent reads, and on a follower one more to the leader. It
	// fails while there is no leader.
	Linearizable = ReadLevel{Kind: LevelLinearizable}
	// Local: the read sees what the replica has applied, however old. It costs no message and works on
	// a replica that is cut off. A replica that has lost its state in a crash fails with "not ready"
	// until it has a leader again.
	Local = ReadLevel{Kind: LevelLocal}
	// Lease: as Linearizable, but the leader answers without a message while a quorum has promised to
	// elect nobody else. This relies on monotonic clocks whose speeds differ by less than a tenth. It
	// is Linearizable on followers, and in groups without leases (node.GroupOptions.Lease).
	Lease = ReadLevel{Kind: LevelLease}
)

// AtLeastIndex: the read waits until the replica has applied index, such as the Applied of an
// earlier result. It costs no message, but on a replica that is cut off it may wait forever.
func AtLeastIndex(index Index) ReadLevel {
	return ReadLevel{Kind: LevelAtLeastIndex, Bound: uint64(index)}
}

// AtLeastRevision is AtLeastIndex for a revision: with that of one's write one reads it on any
// replica.
func AtLeastRevision(revision Revision) ReadLevel {
	return ReadLevel{Kind: LevelAtLeastRevision, Bound: uint64(revision)}
}

// MaxStaleness: the read sees every write that completed at least d before it began. It costs no
// message while the replica has confirmed its state within d, and is Linearizable otherwise.
// REQUIRES: d >= 0.
func MaxStaleness(d time.Duration) ReadLevel {
	return ReadLevel{Kind: LevelMaxStaleness, Bound: uint64(d)}
}

// String gives the level in words.
func (l ReadLevel) String() string {
	switch l.Kind {
	case LevelLinearizable:
		return "linearizable"
	case LevelLocal:
		return "local"
	case LevelLease:
		return "lease"
	case LevelAtLeastIndex:
		return fmt.Sprintf("at least index %d", l.Bound)
	case LevelAtLeastRevision:
		return fmt.Sprintf("at least revision %d", l.Bound)
	case LevelMaxStaleness:
		return fmt.Sprintf("at most %v old", l.Staleness())
	}
	return fmt.Sprintf("level(%d)", uint8(l.Kind))
}

// Staleness is the d of MaxStaleness.
func (l ReadLevel) Staleness() time.Duration { return time.Duration(l.Bound) }

// OfReplica reports whether any replica can usually serve the read without asking the leader.
func (l ReadLevel) OfReplica() bool { return l.Kind != LevelLinearizable && l.Kind != LevelLease }

// Validate fails with an *InvalidError if the level is unknown or its bound is invalid.
func (l ReadLevel) Validate() error {
	switch {
	case l.Kind > LevelMaxStaleness:
		return &InvalidError{Field: "level", Problem: fmt.Sprintf("expected one of those known here, 0 to %d, found %v", LevelMaxStaleness, l)}
	case l.Kind <= LevelLease && l.Bound != 0:
		return &InvalidError{Field: "level", Problem: fmt.Sprintf("expected no bound with %v, found %d", l, l.Bound)}
	case l.Kind == LevelMaxStaleness && l.Bound > math.MaxInt64:
		return &InvalidError{Field: "level", Problem: fmt.Sprintf("expected a staleness of 0 or more, found %v", l.Staleness())}
	}
	return nil
}
