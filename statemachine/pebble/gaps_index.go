package pebble

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// gapLayers is the number of sets in a gapIndex, and layerRatio the ratio of their ages.
	gapLayers, layerRatio = 5, 8
	// maxCrowded limits the crowded keys. A new one replaces a random one.
	maxCrowded = 1024
)

// gapIndex has what scans know about an engine's deletes. It exists only in memory. searchLoop looks for
// gaps in the ranges of large deletes and of slow scans, and each put into one splits it.
type gapIndex struct {
	mu sync.RWMutex
	// layers[0] has the known gaps. A gap that grows no longer holds at earlier revisions, so the other
	// layers keep older and older states of it for the readers that are behind. Layers are changed with
	// Engine.creating held too, before the commit that changes them is visible.
	layers [gapLayers]gaps
	// additions counts the calls of add.
	additions int
	// crowded are sorted keys that have had many swept versions. A scan in reverse would pass Pebble's
	// tombstones of them all before it reaches the newest version. They are only hints.
	crowded []keyRange

	suspects chan suspect
	// search is nil or the running search. It is guarded by Engine.creating.
	search *gapSearch
}

// around appends the parts of a range that may have live keys at a revision, in ascending order.
func (x *gapIndex) around(parts []keyRange, r keyRange, rev statemachine.Revision) []keyRange {
	x.mu.RLock()
	defer x.mu.RUnlock()
	parts, tooNew := x.layers[0].around(parts, r, rev)
	for i := 1; tooNew && i < gapLayers; i++ {
		var rest []keyRange
		for _, part := range parts {
			rest, _ = x.layers[i].around(rest, part, rev)
		}
		parts = rest
	}
	return parts
}

// add adds gaps that a search has found. Engine.creating is held.
func (x *gapIndex) add(found gaps) {
	known := x.layers[0].with(found)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.additions++
	// Layer 1 is replaced each time, layer 2 every layerRatio times, and so on.
	oldest := 1
	for n := x.additions; n%layerRatio == 0 && oldest < gapLayers-1; n /= layerRatio {
		oldest++
	}
	copy(x.layers[1:oldest+1], x.layers[:oldest])
	x.layers[0] = known
}

// put removes a key that is being created from the gaps. Engine.creating is held.
func (x *gapIndex) put(key []byte) {
	if x.search != nil {
		x.search.notePut(key)
	}
	var r keyRange
	for i := range x.layers {
		if !x.layers[i].has(key) {
			continue
		}
		if r.to == nil {
			r = only(key)
		}
		x.mu.Lock()
		x.layers[i].cut(r)
		x.mu.Unlock()
	}
}

func (x *gapIndex) findCrowded(key []byte) (int, bool) {
	return slices.BinarySearchFunc(x.crowded, key, func(r keyRange, key []byte) int {
		return bytes.Compare(r.from, key)
	})
}

func (x *gapIndex) addCrowded(key []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.crowded) == maxCrowded {
		i := rand.IntN(maxCrowded)
		x.crowded = slices.Delete(x.crowded, i, i+1)
	}
	if i, found := x.findCrowded(key); !found {
		x.crowded = slices.Insert(x.crowded, i, only(key))
	}
}

// lastCrowded returns the range of the last crowded key in r.
func (x *gapIndex) lastCrowded(r keyRange) (key keyRange, found bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	end := len(x.crowded)
	if r.to != nil {
		end, _ = x.findCrowded(r.to)
	}
	if end == 0 || !r.has(x.crowded[end-1].from) {
		return keyRange{}, false
	}
	return x.crowded[end-1], true
}
