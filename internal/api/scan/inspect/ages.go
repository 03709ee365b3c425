package inspect

import (
	"encoding/binary"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

const (
	// AgeInterval is how often a replica's revision is noted.
	AgeInterval = time.Second
	// ageResolution thins out old samples: their distance grows to 1/ageResolution of their age. That
	// leaves fewer than 2,500 after ten years.
	ageResolution = 64
	// summaryResolution replaces it in a Summary, which a leader sends to its followers.
	summaryResolution = 16
	// thinEvery is the number of new samples after which the old ones are thinned out.
	thinEvery = 256
)

// Ages records when a replica reached each revision. The zero value is ready for use. It is safe
// for concurrent use.
type Ages struct {
	mu      sync.Mutex
	samples []ageSample
	added   int
}

type ageSample struct {
	at       time.Time
	revision uint64
}

// Note records that the replica has reached a revision by now.
func (a *Ages) Note(revision uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.samples); n > 0 && a.samples[n-1].revision >= revision {
		return
	}
	now := time.Now()
	a.samples = append(a.samples, ageSample{now, revision})
	if a.added++; a.added%thinEvery != 0 {
		return
	}
	a.samples = thin(a.samples, ageResolution)
}

// thin returns the samples that are needed for distances of 1/resolution of their age.
func thin(samples []ageSample, resolution time.Duration) (kept []ageSample) {
	now := time.Now()
	for i, s := range samples {
		// A sample can go if its neighbors are close enough to each other.
		if i == 0 || i+1 == len(samples) ||
			samples[i+1].at.Sub(kept[len(kept)-1].at) > now.Sub(samples[i+1].at)/resolution {
			kept = append(kept, s)
		}
	}
	return kept
}

// Summary returns a coarser copy of the ages of the revisions after the given one.
func (a *Ages) Summary(after uint64) *Ages {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := sort.Search(len(a.samples), func(i int) bool { return a.samples[i].revision > after })
	return &Ages{samples: thin(a.samples[first:], summaryResolution)}
}

// At returns the newest revision that the replica is known to have reached age ago. It may have been
// further, so compacting to that revision keeps at least the history of that time.
func (a *Ages) At(age time.Duration) (result rpc.RevisionAtResult) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	for _, s := range slices.Backward(a.samples) {
		if now.Sub(s.at) >= age {
			result.Revision = s.revision
			break
		}
	}
	if len(a.samples) > 0 {
		result.Known = now.Sub(a.samples[0].at)
	}
	return result
}

// Append appends the age in nanoseconds (8) and the revision (8) of each sample to dst.
func (a *Ages) Append(dst []byte) []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	for _, s := range a.samples {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(now.Sub(s.at)))
		dst = binary.LittleEndian.AppendUint64(dst, s.revision)
	}
	return dst
}

// Load adds the output of Append, and gives each revision the higher of its two ages. The time since Append does not
// count: only a wall clock could tell it, and history would be lost if that were wrong.
func (a *Ages) Load(b []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	all := a.samples
	for ; len(b) >= 16; b = b[16:] {
		age := time.Duration(binary.LittleEndian.Uint64(b))
		all = append(all, ageSample{now.Add(-age), binary.LittleEndian.Uint64(b[8:])})
	}
	slices.SortStableFunc(all, func(x, y ageSample) int { return x.at.Compare(y.at) })
	var rising []ageSample
	for _, s := range all {
		if len(rising) == 0 || s.revision > rising[len(rising)-1].revision {
			rising = append(rising, s)
		}
	}
	a.samples = thin(rising, ageResolution)
}
