package statemachine

// Checkpointer is a Factory that can preserve a machine's state without writing it again, for
// example with hard links to immutable files. The node stores such a checkpoint in place of a full
// snapshot if the group has another voter, because damage to the machine's files may affect the
// checkpoint too. The methods may be called from any goroutine, concurrently with Machine.Apply.
type Checkpointer interface {
	// PrefersCheckpoint reports whether the machine is large enough for a checkpoint. It must be fast.
	PrefersCheckpoint(m Machine) bool
	// Checkpoint durably stores a state of the machine in dir, an empty directory that is renamed
	// afterwards. The state must survive Factory.Drop. Checkpoint returns its applied index, and roughly
	// the size of its snapshot. After an error, the node removes dir and makes a full snapshot. It does
	// not log errors.ErrUnsupported.
	//
	// The state may be older than the call, but includes at least the entries that were applied before
	// the previous call for this machine. So the node calls twice if it needs a certain entry. If entries
	// were applied since the machine's previous checkpoint or full snapshot, the state is newer than that.
	// The node then calls Machine.Flush only if Machine.Durable is below the returned index.
	Checkpoint(m Machine, dir string) (applied Index, bytes uint64, err error)
	// OpenCheckpoint returns the snapshot of the state in dir, and modifies nothing. Any error but
	// ErrNoSpace, including those of the snapshot, means that the checkpoint is damaged.
	OpenCheckpoint(dir string) (Image, error)
	// ScrubCheckpoint is like [Scrubber.Scrub], for the files of a checkpoint. Damage ends the pass.
	ScrubCheckpoint(dir string) (next func() (n int, err error))
}
