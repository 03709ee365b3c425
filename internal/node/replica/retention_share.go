package replica

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Ages outlive the replica that has measured them: a leader sends its own to each follower, and a backup includes a
// log's (docs/internals/format/peer-protocol.md, "Ages"). They travel as durations, so no wall clock is involved, and
// a delay or a loss only makes entries look younger.

const (
	agesHeadBytes = 8
	// maxAgesBytes limits encoded ages. Longer ones are ignored.
	maxAgesBytes = 64 << 10
)

// ageKeeper is a Maintainer that measures ages in its machine's state. They are shared instead of the entries' ages.
// The methods run on the same goroutine as Maintain.
type ageKeeper interface {
	// Ages returns the present ages, or nil.
	Ages() []byte
	// InheritAges adds the result of another replica's Ages.
	InheritAges(encoded []byte)
	// KeepsFor returns the age at which past states are discarded. It is negative if there is no limit.
	KeepsFor() time.Duration
}

// ageSharing is the part of an ageTracker that deals with other replicas.
type ageSharing struct {
	// sentIn has the term in which each connected follower was sent the ages.
	sentIn map[raft.NodeID]raft.Term
	// offered are another replica's samples that wait for their entries, oldest first.
	offered []ageSample
	// forKeeper are another replica's ages that wait for the ageKeeper to be set.
	forKeeper []byte
}

// share sends the ages to a follower that has answered this leader, unless it has them. Once is enough, because the
// follower measures the later entries itself.
func (t *ageTracker) share(answer *raft.Message) {
	if answer.Reject { // It may be a new replica on the same node.
		delete(t.sentIn, answer.From)
		return
	}
	if t.sentIn[answer.From] == answer.Term {
		return
	}
	t.sentIn[answer.From] = answer.Term
	encoded := t.export()
	if keeper := t.keeper(); keeper != nil {
		encoded = keeper.Ages()
	}
	if encoded != nil {
		t.r.Node.Links.SendAges(&t.r.source, answer.From, encoded)
	}
}

// ages hands a leader's ages to the Raft loop. The inbox keeps them ahead of a request to take over.
func (v inlet) ages(from raft.NodeID, head, body []byte) error {
	if len(head) != agesHeadBytes {
		return fmt.Errorf("a frame of ages has a head of %d bytes, expected %d", len(head), agesHeadBytes)
	}
	r := v.node.Replica(raft.GroupID(binary.LittleEndian.Uint64(head)))
	in := inbound{message: raft.Message{From: from}, ages: &body, bytes: len(body)}
	if r != nil && !r.Failed() && r.inbox.push(in) {
		r.raftLoop.work.Add(r)
	}
	return nil
}

// keeper returns the replica's ageKeeper, or nil.
func (t *ageTracker) keeper() ageKeeper {
	m := t.r.maintainers[0].Load()
	if m == nil {
		return nil
	}
	keeper, _ := (*m).(ageKeeper)
	return keeper
}

// export returns the present ages of the entries, or nil if there are none.
func (t *ageTracker) export() []byte {
	t.adopt()
	// A sample at the base may have been moved there by a snapshot, and says nothing about that entry.
	base := t.ledger.BaseID().Index
	samples := slices.DeleteFunc(t.durable(), func(s ageSample) bool { return s.last.Index <= base })
	if len(samples) == 0 {
		return nil
	}
	return codec.Encode(codeSamples(&samples, t.clock.Monotonic()))
}

// inherit takes the ages that another replica has shared or exported.
func (t *ageTracker) inherit(encoded []byte) {
	switch {
	case len(encoded) > maxAgesBytes:
	case t.opts.Factory != nil:
		t.forKeeper = encoded
	default:
		t.offered = decodeSamples(encoded, t.clock.Monotonic())
	}
	t.adopt()
}

// adopt begins to use the inherited ages, as far as it can. A sample waits until its entry is durable, so that it can
// be saved.
func (t *ageTracker) adopt() {
	if t.forKeeper != nil && t.keeper() != nil {
		t.keeper().InheritAges(t.forKeeper)
		t.forKeeper = nil
	}
	var adopted []ageSample
	for len(t.offered) > 0 && t.opts.KeepFor > 0 && uint64(t.offered[0].last.Index) <= t.r.progress.synced.Load() {
		if s := t.offered[0]; t.holds(s) {
			adopted = append(adopted, s)
			t.savedAt = min(t.savedAt, s.at) // The file lacks the time since then.
		}
		t.offered = t.offered[1:]
	}
	if adopted != nil {
		t.merge(adopted, t.opts.KeepFor)
	}
}

// merge adds other samples of the same log. Each entry gets the higher of its two ages.
func (a *ages) merge(other []ageSample, keep time.Duration) {
	all := slices.Concat(a.samples, other)
	slices.SortStableFunc(all, func(x, y ageSample) int { return cmp.Compare(x.at, y.at) })
	a.samples = nil
	for _, s := range all {
		if n := len(a.samples); n == 0 || s.end > a.samples[n-1].end {
			a.add(s, keep)
		}
	}
}

// codeSamples codes samples with their ages at now.
func codeSamples(samples *[]ageSample, now raft.Monotonic) func(*codec.Coder) {
	return func(c *codec.Coder) {
		codec.List(c, samples, func(c *codec.Coder, s *ageSample) {
			age := uint64(max(now.Sub(s.at), 0))
			codec.Uint(c, &age)
			s.at = now.Add(-time.Duration(min(age, maxAge)))
			codec.Uint(c, &s.last.Index)
			codec.Uint(c, &s.last.Term)
			codec.Uint(c, &s.end)
			codec.Uint(c, &s.data)
		})
	}
}

// decodeSamples returns the samples of a log's export, or nil if they are malformed.
func decodeSamples(encoded []byte, now raft.Monotonic) (samples []ageSample) {
	if codec.Decode(encoded, codeSamples(&samples, now)) != nil || len(samples) > maxAgeSamples {
		return nil
	}
	return samples
}

// AgeFiles returns the file from which a replica in a directory loads exported ages when it is opened.
func AgeFiles(directory model.UUID, group raft.GroupID, encoded string) map[string][]byte {
	samples := decodeSamples([]byte(encoded), 0)
	if samples == nil {
		return nil
	}
	return map[string][]byte{agesFileName: appendAges(agesHeader(directory, group), samples, 0)}
}
