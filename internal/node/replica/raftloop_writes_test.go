package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestOnASlowDiskOnlyPromisesWaitForTheFlush(t *testing.T) {
	type messages = []raft.Message
	message := func(kind raft.MessageType) raft.Message {
		return raft.Message{Type: kind, From: "n1", To: "n2", Term: 7}
	}
	preVotes := messages{message(raft.MsgPreVote), message(raft.MsgPreVoteResp)}
	request, vote, ack := message(raft.MsgVote), message(raft.MsgVoteResp), message(raft.MsgAppendResp)
	forced := request
	forced.Force = true
	announcement := message(raft.MsgPreVoteResp)
	announcement.Reject = true
	refusal := vote
	refusal.Reject = true
	for name, test := range map[string]struct {
		durable         bool
		in, early, rest messages
	}{
		"pre-votes":       {in: preVotes, early: preVotes},
		"a request":       {in: messages{request}, early: messages{announcement}, rest: messages{request}},
		"a transfer":      {in: messages{forced}, rest: messages{forced}},
		"a refusal":       {in: messages{refusal}, early: messages{refusal}},
		"promises":        {in: messages{vote, ack}, rest: messages{vote, ack}},
		"a durable state": {durable: true, in: messages{request, ack}, early: messages{request, ack}},
	} {
		early, rest := splitEarly(test.in, test.durable)
		require.Equal(t, test.early, early, name)
		require.Equal(t, test.rest, rest, name)
	}
}
