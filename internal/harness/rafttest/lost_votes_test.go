package rafttest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestACandidateThatReceivesNothingDoesNotDelayTheOthers(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		d := newDistant(t, seed, 3, 0)
		old, _ := d.awaitLeader(nil)
		deaf := d.follower(old)
		require.NoError(t, old.core.Transfer(deaf.id))
		d.until(func() bool { return deaf.core.Status().Role == raft.Candidate })
		for _, r := range d.replicas {
			d.cut[link{r.id, deaf.id}] = true
		}
		d.until(func() bool { return d.leader(nil) == nil })
		_, took := d.awaitLeader(nil)
		require.Less(t, took, 2*time.Second, "seed %d", seed)
	}
}

func TestACandidateAsksAgainForALostVote(t *testing.T) {
	t.Parallel()
	for _, kind := range []raft.MessageType{raft.MsgVote, raft.MsgVoteResp} {
		s, dead := led(t, 1)
		candidate := raft.None
		s.lose = func(p *packet) bool {
			if p.Type != kind || candidate != raft.None {
				// The voter can't take over, as if its log were shorter.
				return p.Type == raft.MsgPreVote && p.To == candidate
			}
			candidate = p.From
			if kind == raft.MsgVoteResp {
				candidate = p.To
			}
			return true
		}
		require.Less(t, s.replace(t, 1, dead, true), time.Second, "lost %v", kind)
	}
}
