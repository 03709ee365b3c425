package model

import (
	"fmt"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvcode"
)

// LevelKind is the kind of a ReadLevel. To select a level, use Linearizable, Local and so on.
type LevelKind uint8

// ReadLevel selects how up to date a read must be. Use Linearizable (the zero value), Lease, Local,
// AtLeastIndex, AtLeastRevision or MaxStaleness. Levels can be compared with ==.
type ReadLevel struct {
	Kind LevelKind
	// Bound is the argument of AtLeastIndex, AtLeastRevision or MaxStaleness. For MaxStaleness, the
	// unit is nanoseconds. Bound is 0 for the other levels.
	Bound uint64
}

// The levels that take no argument. Don't assign to them.
var (
	// Linearizable reads see every write that completed before they began. They normally cost a
	// round trip from the leader to a quorum. Concurrent reads share that round trip. A read on a
	// follower also costs a round trip to the leader. Linearizable reads need a leader.
	Linearizable = ReadLevel{Kind: kvcode.LevelLinearizable}
	// Local reads see whatever the replica has applied, however old. They work even if the replica
	// is cut off from the other nodes. However, if authentication is enabled, such a replica may
	// refuse remote clients. After a crash, Local reads may fail with node.ErrNotReady until the
	// group has a leader. A new replica answers only once it has caught up for the first time.
	Local = ReadLevel{Kind: kvcode.LevelLocal}
	// Lease reads are linearizable reads that use a leader lease. A leader lease is a quorum's
	// time-limited promise to elect no other leader. While the leader holds that lease, it serves
	// Lease reads without contacting other nodes. Lease reads require that the rates of the nodes'
	// monotonic clocks differ by less than 10%. On followers, and in groups without
	// node.GroupOptions.Lease, Lease reads run as Linearizable reads.
	Lease = ReadLevel{Kind: kvcode.LevelLease}
)

// AtLeastIndex returns a level that waits until the replica has applied the log up to index. For
// example, pass [GetResult.Applied] from an earlier read. The read may wait indefinitely on a
// partitioned replica.
//
// If the store was restored to an earlier state, index may refer to a lost entry. In such a store,
// the read fails with [ErrRestored] once the leader confirms that index is beyond the last
// committed entry.
func AtLeastIndex(index Index) ReadLevel {
	return ReadLevel{Kind: kvcode.LevelAtLeastIndex, Bound: uint64(index)}
}

// AtLeastRevision returns a level that waits until the replica has reached revision. Pass the
// revision of your own write to see that write on any replica. The read fails with [ErrRestored] if a
// restore may have lost that revision.
func AtLeastRevision(revision Revision) ReadLevel {
	return ReadLevel{Kind: kvcode.LevelAtLeastRevision, Bound: uint64(revision)}
}

// MaxStaleness returns a level that lets a read be out of date by at most d. The read sees every
// write that completed at least d before the read began. If the replica knows that it was up to
// date at most d ago, the read waits for no other node. Otherwise the read is Linearizable. d must
// not be negative.
//
// Once that knowledge is older than d/2, a read renews it in the background. So a replica that is
// read steadily keeps answering for between about d/2 and d after it loses the majority.
func MaxStaleness(d time.Duration) ReadLevel {
	return ReadLevel{Kind: kvcode.LevelMaxStaleness, Bound: uint64(d)}
}

// String describes the level.
func (l ReadLevel) String() string {
	switch l.Kind {
	case kvcode.LevelLinearizable:
		return "linearizable"
	case kvcode.LevelLocal:
		return "local"
	case kvcode.LevelLease:
		return "lease"
	case kvcode.LevelAtLeastIndex:
		return fmt.Sprintf("at least index %d", l.Bound)
	case kvcode.LevelAtLeastRevision:
		return fmt.Sprintf("at least revision %d", l.Bound)
	case kvcode.LevelMaxStaleness:
		return fmt.Sprintf("at most %v old", time.Duration(l.Bound))
	}
	return fmt.Sprintf("level(%d)", uint8(l.Kind))
}

// Validate fails with an *InvalidError if the level is unknown or its bound is invalid.
func (l ReadLevel) Validate() error {
	switch {
	case l.Kind > kvcode.LevelMaxStaleness:
		return &InvalidError{
			Field:   "level",
			Problem: fmt.Sprintf("expected one of those known here, 0 to %d, found %v", kvcode.LevelMaxStaleness, l),
		}
	case l.Kind <= kvcode.LevelLease && l.Bound != 0:
		return &InvalidError{Field: "level", Problem: fmt.Sprintf("expected no bound with %v, found %d", l, l.Bound)}
	case l.Kind == kvcode.LevelMaxStaleness && l.Bound > math.MaxInt64:
		return &InvalidError{
			Field:   "level",
			Problem: fmt.Sprintf("expected a staleness of 0 or more, found %v", time.Duration(l.Bound)),
		}
	}
	return nil
}
