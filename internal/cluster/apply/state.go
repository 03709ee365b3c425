package apply

// State is how far a running replica is from answering a read without a quorum.
type State struct {
	// Err is why such a read would fail, or wait for entries. It is nil if the replica answers.
	Err error
	// New is set while the read would wait for the replica to catch up for the first time.
	New bool
	// BeginsLater is set if the group has not begun, in a cluster that was formed before this process started.
	// There is nothing to catch up with, and the group may need the next node of a rollout to begin.
	BeginsLater bool
}

// StateOf returns the state of a *node.Group. It does not block. Package node sets it, and so need not export it.
var StateOf func(group any) State
