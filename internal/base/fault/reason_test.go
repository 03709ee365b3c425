package fault_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

func TestAReasonDoesNotSayThatNothingWasDone(t *testing.T) {
	for text, want := range map[string]string{
		"raft: not the leader; nothing was done, ask n2":            "raft: not the leader; ask n2",
		"kv: invalid: no voter; nothing was done; nothing was done": "kv: invalid: no voter",
		"client: given up, nothing was done: context canceled":      "client: given up: context canceled",
		"client: nothing was written, the node answered: full":      "client: the node answered: full",
		"client: closed": "client: closed",
	} {
		err := errors.New(text)
		require.EqualError(t, fault.Reason(err), want)
		require.ErrorIs(t, fault.Reason(err), err)
	}
}
