package policy

import (
	"math"
	"slices"
)

const (
	// suspectCrashes is the number of crashes in a row that makes a job a suspect. Fewer usually have another cause,
	// such as killing the replicas one after another.
	suspectCrashes = 3
	// MaxTried limits History.Tried.
	MaxTried = 64
	// unlimited is the share of a job that is no suspect.
	unlimited = math.MaxInt
)

// History is what a job's attempts have left behind. It is stored as part of the job's ticket.
type History struct {
	// Attempts counts the failures. Crashes counts the last ones, if they ended with their instance.
	Attempts int `msgpack:",omitempty"`
	Crashes  int `msgpack:",omitempty"`
	// Among is the number of jobs that could have caused the last two crashes. It is 1 only after a trial.
	Among int `msgpack:",omitempty"`
	// Tried lists the instances on which the job has failed, each once, the latest last.
	Tried []uint64 `msgpack:",omitempty"`
}

// share returns how many suspects may run on the job's instance, the job included. The share halves with each
// crash, so the cause is found in a few crashes while all other jobs keep running.
//
// With a share of 1 the attempt is a trial. With 0, the instance runs no other job at all. Only that proves the job's
// guilt, but it idles handlers, so it is kept for the last attempt of a job that has already crashed in a trial.
func (h History) share(maxAttempts int) int {
	last := h.Attempts+1 >= maxAttempts
	switch {
	case h.Crashes == 0:
		return unlimited
	case last && h.Among == 1:
		return 0
	case last:
		return 1
	case h.Crashes < suspectCrashes:
		return unlimited
	default:
		return max(1, (h.Among+1)/2)
	}
}

// IsSuspect reports whether the job's crashes limit what it may run beside.
func (h History) IsSuspect(maxAttempts int) bool { return h.share(maxAttempts) != unlimited }

// tried returns Tried after a failure on an instance.
func (h History) tried(instance uint64) []uint64 {
	others := slices.DeleteFunc(slices.Clone(h.Tried), sameInstance(instance))
	return append(others[max(0, len(others)+1-MaxTried):], instance)
}

// IDAfterSleep returns an instance's next ID. Its keys need a new one, but the lower half stays, so that jobs remember
// where they have failed.
func IDAfterSleep(id uint64) uint64 { return id + 1<<32 }

// sameInstance returns a function that matches the IDs that an instance has before and after its sleeps.
func sameInstance(id uint64) func(uint64) bool {
	return func(other uint64) bool { return uint32(other) == uint32(id) }
}
