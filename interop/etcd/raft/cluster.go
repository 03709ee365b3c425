package interop

import (
	crand "crypto/rand"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/harness/rafttest"
)

// Kind is the Raft implementation that a member runs.
type Kind int

const (
	// Ours is raft.Core.
	Ours Kind = iota
	// Theirs is go.etcd.io/raft/v3.
	Theirs
)

// Counts counts the events of one kind of member in a run, so that a test can require that they
// happened.
type Counts struct {
	// Members is the number of members of this kind, and Led the number of terms that they led.
	Members, Led int
	// Inherited counts entries appended by a leader of the other kind and committed by a leader of
	// this kind. Followed counts entries that a member of this kind received from a leader of the
	// other kind and learned to be committed.
	Inherited, Followed int
	// Reads counts the reads confirmed to members of this kind, and Forwarded those of them that
	// another node confirmed as leader.
	Reads, Forwarded int
}

func (c *Counts) add(o Counts) {
	c.Members, c.Led, c.Inherited, c.Followed, c.Reads, c.Forwarded =
		c.Members+o.Members, c.Led+o.Led, c.Inherited+o.Inherited, c.Followed+o.Followed,
		c.Reads+o.Reads, c.Forwarded+o.Forwarded
}

// Result summarizes a run. Digest is a hash of all outputs, so equal seeds produce equal digests.
type Result struct {
	Stats  rafttest.Stats
	Kinds  [2]Counts
	Digest uint64
}

// Run runs three to five members of both kinds for a number of steps, under the schedule that the
// seed determines. The first three are voters and include both kinds. It returns an error for any
// violated invariant. It must not be called concurrently, because it replaces crypto/rand's Reader,
// from which etcd/raft draws its election timeouts.
func Run(seed uint64, steps int) (Result, error) {
	var key [32]byte
	for i := range key {
		key[i] = byte(seed >> (8 * (i % 8)))
	}
	system := crand.Reader
	crand.Reader = rand.NewChaCha8(key)
	defer func() { crand.Reader = system }()

	w := newWatch(seed)
	stats, err := rafttest.Schedule{Seed: seed, Steps: steps, Static: true, Start: w.start, Observe: w.observe}.Run()
	w.result.Stats, w.result.Digest = stats, w.digest.Sum64()
	return w.result, err
}
