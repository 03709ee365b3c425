package kvmachine

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func keepValue(key string, lease model.LeaseID) model.Op {
	return model.Op{Kind: model.OpPut, Key: []byte(key), Lease: lease, KeepValue: true}
}

func keepLease(key, value string) model.Op {
	return model.Op{Kind: model.OpPut, Key: []byte(key), Value: []byte(value), KeepLease: true}
}

func TestAPutKeepsTheValueOrTheLease(t *testing.T) {
	f, k := newFed(t), []byte("k")
	f.ok(AppendGrant(nil, 7, time.Second))
	f.ok(AppendPut(nil, k, []byte("first")))
	both := keepValue("k", 0)
	both.KeepLease = true
	for i, c := range []struct {
		put   model.Op
		value string
		lease model.LeaseID
	}{
		{keepValue("k", 7), "first", 7}, {keepLease("k", "second"), "second", 7}, {both, "second", 7},
		{keepValue("k", 0), "second", 0}, {keepLease("k", "third"), "third", 0},
		{keepValue("k", 7), "third", 7}, {keepLease("k", "last"), "last", 7},
	} {
		r := txnOf(t, f.ok(AppendTxn(nil, model.Do(model.Nested(model.Do(c.put)), model.Get(k)))))
		require.Equal(t, model.Item{Key: k, Value: []byte(c.value), Lease: c.lease, CreateRevision: 1,
			ModRevision: model.Revision(i + 2), Version: uint64(i + 2)}, r.Results[1].Item)
	}
	f.refused(AppendTxn(nil, model.Do(keepValue("k", 8))), model.ErrLeaseNotFound)
	f.ok(AppendRevoke(nil, 7))
	require.False(t, f.has("k"))
}

func TestAMissingKeyRefusesOnlyTheBranchThatKeepsIt(t *testing.T) {
	f, other := newFed(t), model.Put([]byte("other"), nil)
	f.ok(AppendGrant(nil, 7, time.Second))
	for i, put := range []model.Op{keepValue("k", 0), keepLease("k", "v")} {
		taken := AppendTxn(nil, model.Do(other, model.Nested(model.Do(put))))
		for range 2 { // The second time the session has the result.
			f.refused(InSession(taken, 7, uint64(i+1), 1), model.ErrNotFound)
		}
		f.ok(AppendTxn(nil, model.Do(other, model.Nested(model.Do().Else(put)))))
	}
	require.False(t, f.has("k"))
}

func TestKeptValuesCountTowardsTheSizeOfAnEntry(t *testing.T) {
	f := newFed(t)
	var puts []model.Op
	for _, key := range []string{"a", "b"} {
		f.ok(AppendPut(nil, []byte(key), make([]byte, kvlimit.MaxValueBytes)))
		puts = append(puts, keepValue(key, 0))
	}
	f.ok(AppendTxn(nil, model.Do(puts[0])))
	f.refused(AppendTxn(nil, model.Do(puts...)), model.ErrTooLarge)
}

func TestMalformedPutsThatKeepAreRefused(t *testing.T) {
	f := newFed(t)
	f.ok(AppendPut(nil, []byte("k"), nil))
	f.refused(AppendSingle(nil, keepValue("k", 0)), kvop.ErrMalformed)
	for _, op := range []model.Op{
		{Kind: model.OpPut, Key: []byte("k"), KeepValue: true, Value: []byte("v")},
		{Kind: model.OpPut, Key: []byte("k"), KeepLease: true, Lease: 7},
	} {
		require.ErrorContains(t, f.refusalIn(FormatKeep, AppendTxn(nil, model.Do(op))), "expected KeepValue only")
	}
	require.Error(t, model.Op{Kind: model.OpDelete, Key: []byte("k"), KeepValue: true}.Validate())
}

func TestOlderFormatsKeepNothing(t *testing.T) {
	f := newFed(t)
	f.ok(AppendPut(nil, []byte("k"), nil))
	for _, body := range [][]byte{
		AppendTxn(nil, model.Do(keepValue("k", 0))),
		AppendTxn(nil, model.Do().Else(model.Nested(model.Do(keepLease("k", "v"))))),
		AppendSettings(nil, "n1", MemberSettings{Keep: time.Hour}),
	} {
		for format := range uint32(FormatKeep) {
			require.ErrorIs(t, f.refusalIn(format, body), model.ErrUnsupported)
		}
		require.NoError(t, f.refusalIn(FormatKeep, body))
	}
}

func TestHistoryLimitsAreStoredAndBounded(t *testing.T) {
	f, limits := newFed(t), MemberSettings{Keep: -1, Bytes: 5, Etcd: "host:2379"}
	for i := range maxSettings {
		f.ok(AppendSettings(nil, fmt.Sprint("n", i), limits))
	}
	f.refused(AppendSettings(nil, "more", limits), model.ErrTooLarge)
	f.refused(AppendSettings(nil, "", limits), kvop.ErrMalformed)
	f.ok(AppendSettings(nil, "n1", MemberSettings{Keep: time.Hour}))
	f.refused(AppendSettings(nil, "n1", MemberSettings{Etcd: string(make([]byte, 513))}), kvop.ErrMalformed)
	f.ok(AppendSettings(nil, "n2", MemberSettings{}))
	require.Zero(t, f.Revision())

	loaded := RecordedSettings(NewMachine(f.engine))
	require.Equal(t, RecordedSettings(f.Machine), loaded)
	require.Len(t, loaded, maxSettings-1)
	require.Equal(t, limits, loaded["n0"])
	require.Equal(t, MemberSettings{Keep: time.Hour}, loaded["n1"])
}
