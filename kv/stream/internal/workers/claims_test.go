package workers

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
)

func TestReportsOfEveryReleaseAreRead(t *testing.T) {
	outcomes := []outcome{
		{Claim: 1, Result: policy.Succeeded},
		{Claim: 2, Result: policy.Snoozed, Snooze: time.Minute},
		{Claim: 3, Result: policy.Rejected, Error: "no"},
	}
	r := report{Concurrency: 4, Limit: 9, More: moreReport{Grace: time.Second}}
	for _, o := range outcomes {
		r.add(o)
	}
	read, err := decodeReport(nil, r.encode())
	require.NoError(t, err)
	require.Equal(t, outcomes, read.Outcomes)
	require.Equal(t, time.Second, read.More.Grace)

	// Release 0.11 stores the last two results only in the map.
	array := encodeCompact([]any{4, 9, false, [][]any{{1, 1, ""}, {2, 3, ""}, {3, 2, "no"}}})
	more := encode(map[string]any{"Exact": [][]any{{1, 7, int64(time.Minute)}, {2, 8, 0}}})
	read, err = decodeReport(nil, slices.Concat(array, more))
	require.NoError(t, err)
	require.Equal(t, outcomes, read.Outcomes)

	read, err = decodeReport(nil, array) // Release 0.4 stored no map.
	require.NoError(t, err)
	require.Equal(t, outcome{Claim: 3, Result: policy.Failed, Error: "no"}, read.Outcomes[2])
}

func TestClaimsPassBetweenReleases(t *testing.T) {
	list := claimList{7, []claim{{1, 2, 3, 4, 5, 6, true}}, moreClaims{Canceled: []uint64{1}}}
	read, err := decodeClaims(nil, list.encode())
	require.NoError(t, err)
	require.Equal(t, list, read)

	var released struct {
		Generation uint64
		Claims     []claim
	}
	require.NoError(t, msgpack.Unmarshal(list.encode(), &released))
	read, err = decodeClaims(nil, encodeCompact(&released))
	require.NoError(t, err)
	require.Equal(t, claimList{Generation: 7, Claims: list.Claims}, read)
}

func TestTicketsKeepTheFieldNamesOfTheRelease(t *testing.T) {
	var stored map[string]any
	history := policy.History{Attempts: 2, Crashes: 1}
	require.NoError(t,
		msgpack.Unmarshal(encode(&ticket{Job: policy.Job{History: history, Since: time.Now()}}), &stored))
	require.Len(t, stored, 7)
	require.EqualValues(t, 2, stored["Attempts"])
	require.EqualValues(t, 1, stored["Crashes"])
}

func TestAStoredStateMayHaveAFieldThatIsNotUsed(t *testing.T) {
	var s state
	require.NoError(t, decode(nil, encode(map[string]any{"Format": 1, "Lanes": 2, "Queued": 128}), &s))
	require.Equal(t, state{Format: 1, Lanes: 2}, s)
}

func TestInStreamAgreesWithTheWindow(t *testing.T) {
	s := state{Generation: 1, Next: 12, Open: []uint64{2, 2, 3, 1}}
	var open []uint64
	for offset := range uint64(14) {
		if s.inStream(1, offset) {
			open = append(open, offset)
		}
	}
	require.Equal(t, append(s.offsets(), 12, 13), open)
	require.False(t, s.inStream(2, 13))
}
