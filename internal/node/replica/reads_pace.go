package replica

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// slowNetwork is the round trip time from which waiting for a round or a commit costs more than sending another.
	slowNetwork = 500 * time.Microsecond
	// roundTripMemory is how long a measured round trip counts.
	roundTripMemory = 10 * time.Second
	// eagerRounds is how many rounds may be in progress on a slow network before reads wait for each other.
	eagerRounds = 32
)

// readPace decides how many reads share a round. On a fast network the CPU limits the reads, and large
// batches save it. On a slow one, waiting for a batch to grow adds up to a round trip. Raft loop.
type readPace struct {
	// roundTrip is the duration of the shortest recent round, which has the least queueing in it.
	roundTrip time.Duration
	expires   raft.Monotonic
}

func (p *readPace) observe(began, now raft.Monotonic) {
	if took := now.Sub(began); took <= p.roundTrip || now >= p.expires {
		p.roundTrip = took
		p.expires = now.Add(roundTripMemory)
	}
}

// minBatch returns how many reads the next round needs, given the rounds and reads in progress.
func (p *readPace) minBatch(rounds, reads int) int {
	switch {
	case p.roundTrip < slowNetwork:
		return reads
	case rounds < eagerRounds:
		return 0
	}
	return 2 * reads / rounds // Growing batches keep the rounds below the core's limit.
}
