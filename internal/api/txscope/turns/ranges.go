package turns

import (
	"bytes"
	"hash/maphash"
	"math/rand/v2"
	"sort"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// maxRanges limits the ranges for which a commit takes turns.
	maxRanges = 4
	// maxRangeLines limits the search for a range's line to the newest ones.
	maxRangeLines = 256
)

// change is a range that a commit both reads and changes. Its slices belong to the commit.
type change struct {
	// An empty to means no upper bound.
	from, to []byte
	// key is one of the keys that the commit changes there.
	key []byte
	// counted is set if the commit depends only on the number of keys in the range, and changes that number.
	counted bool
}

// rangeLine describes the change with which a line began.
type rangeLine struct {
	// hash is the line's key in Queue.lines.
	hash uint64
	// from and to are the hashes of the bounds.
	from, to uint64
	key      []byte
	counted  bool
	// contended is set once a second commit has joined the line.
	contended bool
}

// changesOf returns the ranges that t both reads and changes. Update compares the count of each range that it has
// read, after the range's revisions unless it has only counted.
func changesOf(t *model.Txn, exists func(key []byte) bool) (changes []change) {
	for i, written := 0, 0; i < len(t.Compares) && written < maxRanges; i++ {
		c := &t.Compares[i]
		if c.Target != kvop.TargetCount || c.Operator != kvop.Equal {
			continue
		}
		ops := writesIn(t.Success, c.Key, c.To)
		if len(ops) == 0 {
			continue
		}
		written++
		scanned := i > 0 && t.Compares[i-1].Interval && t.Compares[i-1].Target == kvop.TargetMod
		if scanned {
			changes = append(changes, change{from: c.Key, to: c.To, key: ops[0].Key})
		} else if key, ok := changesCount(ops, exists); ok {
			changes = append(changes, change{from: c.Key, to: c.To, key: key, counted: true})
		}
	}
	return changes
}

func writesKey(op *model.Op) bool {
	return op.Kind == model.OpPut || op.Kind == model.OpDelete || op.Kind == model.OpAdd
}

// writesIn returns the writes of single keys in a range. Update sorts those, and puts them before its other writes.
func writesIn(ops []model.Op, from, to []byte) []model.Op {
	ops = ops[:sort.Search(len(ops), func(i int) bool { return !writesKey(&ops[i]) || !below(ops[i].Key, to) })]
	return ops[sort.Search(len(ops), func(i int) bool { return bytes.Compare(ops[i].Key, from) >= 0 }):]
}

func below(key, to []byte) bool { return len(to) == 0 || bytes.Compare(key, to) < 0 }

// changesCount reports whether ops change the number of keys, and returns a key that they create or delete.
// It judges by the first maxKeys of them.
func changesCount(ops []model.Op, exists func(key []byte) bool) (key []byte, ok bool) {
	growth := 0
	for _, op := range ops[:min(len(ops), maxKeys)] {
		switch found := exists(op.Key); {
		case op.Kind == model.OpDelete && found:
			growth--
			key = op.Key
		case op.Kind != model.OpDelete && !found:
			growth++
			key = op.Key
		}
	}
	return key, growth != 0
}

// lineFor returns the hash of the line that a change conflicts with, or else of a new one, which the caller must claim.
func (q *Queue) lineFor(c change) uint64 {
	from := maphash.Bytes(q.seed, c.from)
	to := maphash.Bytes(q.seed, c.to)
	for _, r := range q.ranges[max(0, len(q.ranges)-maxRangeLines):] {
		switch {
		case c.counted && !r.counted: // The line's commits may only overwrite keys, which changes no count.
		case bytes.Compare(c.from, r.key) <= 0 && below(r.key, c.to):
			r.contended = q.lines[r.hash] != nil // Otherwise it is for another range of the same commit.
			return r.hash
		case r.contended && c.counted == r.counted && (from == r.from || to == r.to):
			// A scan that stops early, such as for the last key, moves on from r.key but keeps one bound. Of two
			// ranges with a common bound, one contains the other, and so contains the other commit's write.
			return r.hash
		}
	}
	r := &rangeLine{hash: rand.Uint64(), from: from, to: to, key: bytes.Clone(c.key), counted: c.counted}
	q.ranges = append(q.ranges, r)
	return r.hash
}
