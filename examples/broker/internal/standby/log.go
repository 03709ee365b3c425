package standby

import (
	"context"

	"github.com/ledgerkv/ledgerkv/node"
)

// Log is a slave's replica of the commit log. After a restart only a leader can tell a replica which of its entries
// are committed, and a slave's master may be down. So Log keeps that index in a file.
type Log struct {
	*node.Group
	path string
	// earlier is the last entry that an earlier run has applied.
	earlier node.Index
}

// OpenLog reads the file at path. If it is missing or damaged, the log waits for the master.
func OpenLog(group *node.Group, path string) *Log {
	earlier := min(node.Index(readMark(path)), group.Synced()) // A repair may have shortened the log.
	return &Log{Group: group, path: path, earlier: earlier}
}

// Applied returns the last entry that is known to be committed, and durable on this replica.
func (l *Log) Applied() node.Index { return max(l.earlier, l.Group.Applied()) }

// Record keeps the file current until ctx is done or there is an error.
func (l *Log) Record(ctx context.Context) error {
	return keepMark(ctx, l.path, l.Group, func() (uint64, error) { return uint64(l.Applied()), nil })
}
