package catalog

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A group that is created at run time gets the time of its creation as its ID, in Unix milliseconds, or the next ID
// that is free. That keeps IDs unique after a restore, which forgets the tombstones.

// MinCreatedID is below all such IDs. It stands for a day in 1987.
const MinCreatedID raft.GroupID = 1 << 39

// CreatedAt returns when a group was created at run time. For a declared group it is near the Unix epoch.
func CreatedAt(id raft.GroupID) time.Time { return time.UnixMilli(int64(id)) }
