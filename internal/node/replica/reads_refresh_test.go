package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

const staleBound = 40 * time.Millisecond

// boundedReader is a follower of n3 that is read with staleBound.
type boundedReader struct {
	*handNode
	network *recorder
}

// newBoundedReader returns a follower that has just had a round confirmed, at index 1.
func newBoundedReader(t *testing.T) boundedReader {
	b := boundedReader{newHandNode(t, 3, handStore()), &recorder{}}
	b.Links.Transport = b.network
	m, records := b.appended(1, 0, 0, raft.KindEmpty)
	b.say(m, records...)
	b.settle()
	b.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 1})
	b.settle()
	_, err := (&Group{b.r}).SubmitRead()
	require.NoError(t, err)
	b.confirmRound(1)
	return b
}

func (b boundedReader) freshIndex() raft.Index {
	index, ok := (&Group{b.r}).FreshIndex(staleBound)
	require.True(b.t, ok, "the read has to wait for a round")
	b.settle()
	return index
}

// takeRequests returns the requests for rounds since the last call.
func (b boundedReader) takeRequests() (requests []raft.Message) {
	b.settle()
	for _, m := range b.network.sent {
		if m.Type == raft.MsgReadIndex {
			requests = append(requests, m)
		}
	}
	b.network.sent = nil
	return requests
}

// confirmRound expects one request for a round, and answers it.
func (b boundedReader) confirmRound(index raft.Index) {
	requests := b.takeRequests()
	require.Len(b.t, requests, 1)
	m := requests[0]
	b.say(raft.Message{Type: raft.MsgReadIndexResp, From: m.To, Term: m.Term, Read: m.Read, Commit: index})
	b.settle()
}

func TestBoundedReadsStartOneRoundAfterHalfOfTheBound(t *testing.T) {
	b := newBoundedReader(t)
	for range 4 {
		b.clock.Now += staleBound / 2
		b.freshIndex()
		require.Empty(t, b.takeRequests())
		b.clock.Now++
		require.Empty(t, b.takeRequests(), "only a read starts a round")
		for range 5 {
			b.freshIndex()
		}
		b.confirmRound(1)
	}
}

func TestABackgroundRoundIsRepeatedWithTheNextLeader(t *testing.T) {
	b := newBoundedReader(t)
	b.clock.Now += staleBound/2 + 1
	b.freshIndex()
	require.Len(t, b.takeRequests(), 1)
	b.say(raft.Message{Type: raft.MsgHeartbeat, From: "n2", Term: 2})
	b.settle()
	b.freshIndex()
	b.confirmRound(1)
	b.clock.Now += staleBound
	b.freshIndex()
}

func TestABoundedReadWaitsOnlyForTheEntriesThatItNeeds(t *testing.T) {
	b := newBoundedReader(t)
	b.clock.Now += staleBound
	b.freshIndex()
	b.confirmRound(2)
	require.Equal(t, raft.Index(1), b.freshIndex())
	b.clock.Now++
	require.Equal(t, raft.Index(2), b.freshIndex(), "the first round is too old")
}

func TestBoundedReadsOutlastALease(t *testing.T) {
	h, s, g := leased(t)
	s.answer(h)
	startsRound := func(bound time.Duration) bool {
		_, ok := g.FreshIndex(bound)
		require.True(t, ok)
		h.settle()
		defer s.answer(h)
		return len(s.sent) > 0
	}
	require.False(t, startsRound(time.Millisecond), "the lease covers this bound")
	require.True(t, startsRound(time.Minute))
	require.False(t, startsRound(time.Minute))

	h.clock.Now += time.Minute
	_, ok := g.FreshIndex(time.Minute)
	require.True(t, ok)
	h.clock.Now++
	_, ok = g.FreshIndex(time.Minute)
	require.False(t, ok)
}
