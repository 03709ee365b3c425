package kvmachine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func appendPack(dst []byte, puts [][]byte) []byte { return new(Machine).AppendPack(dst, puts) }

// anyPut returns a put that its lease, its session, its user's rights, a quota or its form may have refused.
func anyPut(rng *rand.Rand) []byte {
	key := fmt.Sprint("q/", rng.IntN(12))
	if rng.IntN(20) == 0 {
		key = ""
	}
	var w session.Write
	if rng.IntN(2) == 0 {
		w = session.Write{ID: 1 + rng.Uint64N(5), Sequence: 1 + rng.Uint64N(30), Acknowledged: 1}
	}
	if rng.IntN(4) == 0 {
		w.Allowed = 1 + rng.Uint64N(2)
	}
	if rng.IntN(4) == 0 {
		w.Tenant.User = "ann"
	}
	return Stamp(AppendSingle(nil, leased(key, model.LeaseID(rng.IntN(2)*rng.IntN(6)))), w)
}

func TestAPackDoesWhatItsPutsDo(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	packed, single := newFed(t), newFed(t)
	quota := AppendAccess(nil, 0, access.SetQuota(access.Quota{Prefix: []byte("q/"), MaxKeys: 8}))
	packed.ok(quota)
	single.ok(quota)
	outcomes := map[error]int{}
	for range 1000 {
		other := leaseCommands(rng)
		require.Equal(t, single.do(other), packed.do(other))

		puts, want := make([][]byte, 1+rng.IntN(2*prefetchEntries)), []statemachine.Result(nil)
		for i := range puts {
			puts[i] = anyPut(rng)
			require.True(t, packed.MayPack(puts[i]))
			want = append(want, single.do(puts[i]))
			var reason error
			if refusal, refused := want[i].Data.(*model.InvalidError); refused {
				reason = refusal.Err
			}
			outcomes[reason]++
		}
		got := packed.do(packed.AppendPack(nil, puts))
		require.Equal(t, statemachine.Result{Value: uint64(single.Revision()), Data: want}, got)
	}
	for _, reason := range []error{nil, model.ErrQuota, model.ErrSessionEnded, model.ErrAccessChanged} {
		require.Positive(t, outcomes[reason], "no put had the outcome %v", reason)
	}
	require.NoError(t, packed.Apply(nil, single.Applied(), nil))
	require.Equal(t, single.snapshot(), packed.snapshot())
}

func TestAPackIsRefusedWhole(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	put := AppendPut(nil, []byte("k"), []byte("v"))
	pack := appendPack(nil, [][]byte{put, put})
	require.ErrorIs(t, m.refusalIn(FormatPacks-1, pack), model.ErrUnsupported)
	reserved := slices.Clone(pack)
	reserved[envelopeHeaderSize+1] = 1
	for _, malformed := range [][]byte{appendPack(nil, nil), inOne(pack, 1, 1, 1), reserved} {
		m.refused(malformed, kvop.ErrMalformed)
	}
	for _, other := range [][]byte{
		AppendDelete(nil, []byte("a key that is as long as a put")), AppendTxn(nil, model.Do(leased("k", 0))), pack,
		put[:len(put)-1], append(slices.Clone(put), 0), put[:envelopeHeaderSize-1],
	} {
		require.False(t, m.MayPack(other))
		m.refused(appendPack(nil, [][]byte{put, other}), kvop.ErrMalformed)
	}
	require.Zero(t, m.Revision())
	require.Empty(t, m.AppendResult(nil, m.ok(pack).Data), "a follower's caller learns only the revision")
}

func TestReadersOfTheLogSeeEveryPutOfAPack(t *testing.T) {
	t.Parallel()
	a, b := model.Put([]byte("a"), []byte("1")), model.Put([]byte("b"), []byte("2"))
	pack := appendPack(nil, [][]byte{AppendSingle(nil, a), inOne(AppendSingle(nil, b), 1, 1, 1)})
	require.Equal(t, []model.Op{a, b}, AsTxn(pack).Success)
	require.EqualValues(t, 2, MostRevisions(pack))
	require.EqualValues(t, 1, MostRevisions(AppendSingle(nil, a)))
	require.EqualValues(t, 2, MostRevisions(AppendTxn(nil, model.Do(a, model.Op{Kind: model.OpNextRevision}, b))))
}

func TestAPackIsCutAtARevision(t *testing.T) {
	t.Parallel()
	put := func(key string, lease model.LeaseID) []byte { return AppendSingle(nil, leased(key, lease)) }
	puts := [][]byte{put("refused", 9), put("a", 0), put("refused", 9), put("b", 0), put("c", 0)}
	pack := appendPack(nil, puts)
	result := newFed(t).ok(pack)
	require.Equal(t, puts[:2], PutsUpTo(pack, result, 1))
	require.Equal(t, puts[:4], PutsUpTo(pack, result, 2))
	require.Nil(t, PutsUpTo(pack, result, 4))
}
