package load

import (
	"context"
	"runtime"
	"time"
)

// The kinds of operations that services use for coordination.
const (
	// Lock locks the mutex named Key in the caller's session, and unlocks it. [Key]
	Lock Kind = "lock"
	// SessionPut is a Put in the caller's session. [Key, Value]
	SessionPut Kind = "session-put"
	// Coordinate is a capability, not an operation. If a system lists it, its clusters are
	// Coordinators.
	Coordinate Kind = "coordinate"
)

// Lease is the id of a lease.
type Lease uint64

// Coordinator is a Cluster whose keys can be watched and can have leases (Op.Lease). It is safe for
// concurrent use. A system may use worker to choose a connection, as with Op.Worker.
type Coordinator interface {
	// Watch watches the keys with a prefix until ctx is done. It returns once the watch is
	// established, so that no later put is missed. changed is called with the number of changes
	// received, and with an error if the watch ends before ctx is done. Calls of changed don't
	// overlap, and must not block.
	Watch(ctx context.Context, worker int, prefix []byte, changed func(n int, err error)) error
	// Grant creates a lease that lasts for ttl.
	Grant(ctx context.Context, worker int, ttl time.Duration) (Lease, error)
	// KeepAlive renews leases that have just been granted, as the system's clients do, until ctx is
	// done. It blocks until then, or fails when it can't renew them.
	KeepAlive(ctx context.Context, worker int, ttl time.Duration, leases []Lease) error
}

// MemoryCounter is a Cluster that can report how much memory its nodes hold.
type MemoryCounter interface {
	// Memory returns the sum of HeldMemory over all nodes. It fails with ErrUnsupported if they
	// share a process with the callers.
	Memory(ctx context.Context) (uint64, error)
}

// HeldMemory runs a garbage collection, and returns the bytes in this process's heap and stacks.
func HeldMemory() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc + m.StackInuse
}
