package interop

import (
	"fmt"
	"hash"
	"hash/fnv"
	"math/bits"

	"github.com/ledgerkv/ledgerkv/internal/harness/rafttest"
	"github.com/ledgerkv/ledgerkv/raft"
)

// watch assigns each member its kind, and counts the events of a run.
type watch struct {
	// theirs has a bit for each member that runs etcd/raft.
	theirs uint64
	kinds  map[raft.NodeID]Kind
	// led is the kind of each term's leader.
	led    map[raft.Term]Kind
	result Result
	digest hash.Hash64
}

// newWatch chooses the kinds at random. The first three members, which always vote, include both kinds.
func newWatch(seed uint64) *watch {
	h := fnv.New64a()
	fmt.Fprint(h, seed)
	rest := h.Sum64()
	voters := 1 + bits.RotateLeft64(rest, 17)%6 // 1 to 6 of 0 to 7
	return &watch{
		theirs: voters | rest<<3, kinds: map[raft.NodeID]Kind{}, led: map[raft.Term]Kind{},
		digest: fnv.New64a(),
	}
}

// start creates a member's core. Terms begin at 1, as etcd/raft treats a message with term 0 as local.
func (w *watch) start(cfg raft.Config, at raft.Restart, entries []raft.Entry) (rafttest.Core, error) {
	if at.State.Term == 0 {
		at.State.Term = 1
	}
	number := namesOf(at.Base.Configuration).number(cfg.ID)
	kind := Kind(w.theirs >> (number - 1) & 1)
	if _, known := w.kinds[cfg.ID]; !known {
		w.kinds[cfg.ID] = kind
		w.result.Kinds[kind].Members++
	}
	if kind == Theirs {
		return newPeer(cfg, at, entries)
	}
	return raft.New(cfg, at)
}

// observe counts the events in a member's output.
func (w *watch) observe(id raft.NodeID, o *raft.Output, committed []raft.EntryID) {
	fmt.Fprint(w.digest, id, o.Commit, o.Role, o.Leader, o.Term, o.Truncate, len(o.Append),
		o.Send, o.SendSynced, o.Reads, committed)
	kind := w.kinds[id]
	counts := &w.result.Kinds[kind]
	counts.Reads += len(o.Reads)
	if o.Role != raft.Leader {
		counts.Forwarded += len(o.Reads)
	}
	if _, known := w.led[o.Term]; !known && o.Role == raft.Leader {
		w.led[o.Term] = kind
		counts.Led++
	}
	for _, e := range committed {
		appender, known := w.led[e.Term]
		switch {
		case !known || appender == kind:
		case o.Role == raft.Leader:
			counts.Inherited++
		default:
			counts.Followed++
		}
	}
}
