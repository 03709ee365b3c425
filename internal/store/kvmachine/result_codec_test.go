package kvmachine_test

import (
	"encoding/hex"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// results are the encoded results of entries, as docs/internals/format.md specifies them. Snapshots hold
// them, so changing one of these makes existing snapshots unreadable.
var results = []struct {
	name, hex string
	data      any
}{
	{"nothing", "", nil},
	{"deleted", "01 01 0000 | 0700000000000000", kvmachine.Deleted(7)},
	{"deleted in part", "01 02 0000 | 0040000000000000 02000000 6b00", kvmachine.DeletedPart{Keys: 16384, Next: []byte("k\x00")}},
	{"transaction", "01 03 0000 | 01 000000 07000000 0900000000000000" +
		"| 01 00 0000 | 02 00 0000 0100000000000000 | 03 00 0000 0200000000000000 | 04 00 0000" +
		"| 04 01 0000 0100 00 00 01000000 0300000000000000 0400000000000000 0200000000000000 0000000000000000 6b 76" +
		"| 05 00 0000 01 000000 01000000 01000000 0100 01 00 00000000 0300000000000000 0400000000000000 0200000000000000 0500000000000000 6b" +
		"| 06 00 0000 00 000000 01000000 0900000000000000 01 00 0000",
		&model.TxnResult{Revision: 9, Succeeded: true, Results: []model.OpResult{
			{Kind: model.OpPut}, {Kind: model.OpDelete, Deleted: 1}, {Kind: model.OpDeleteRange, Deleted: 2}, {Kind: model.OpGet},
			{Kind: model.OpGet, Found: true, Item: model.Item{Key: []byte("k"), Value: []byte("v"), CreateRevision: 3, ModRevision: 4, Version: 2}},
			{Kind: model.OpRange, Range: &model.RangeResult{Count: 1, More: true, Revision: 9,
				Items: []model.Item{{Key: []byte("k"), CreateRevision: 3, ModRevision: 4, Version: 2, Lease: 5}}}},
			{Kind: model.OpTxn, Txn: &model.TxnResult{Revision: 9, Results: []model.OpResult{{Kind: model.OpPut}}}},
		}}},
	{"refused", "01 04 0000 | 01 000000 03000000 6b6579 04000000 6c6f6e67",
		&model.InvalidError{Field: "key", Problem: "long", Err: model.ErrTooLarge}},
	{"refused without a name", "01 04 0000 | 00 000000 00000000 00000000", &model.InvalidError{}},
	{"written twice", "01 04 0000 | 02 000000 00000000 00000000", &model.InvalidError{Err: model.ErrDuplicateWrite}},
	{"unsupported", "01 04 0000 | 03 000000 00000000 00000000", &model.InvalidError{Err: model.ErrUnsupported}},
	{"no lease", "01 04 0000 | 05 000000 00000000 00000000", &model.InvalidError{Err: model.ErrLeaseNotFound}},
	{"lease exists", "01 04 0000 | 06 000000 00000000 00000000", &model.InvalidError{Err: model.ErrLeaseExists}},
	{"session ended", "01 04 0000 | 07 000000 00000000 00000000", &model.InvalidError{Err: model.ErrSessionEnded}},
	{"over a quota", "01 04 0000 | 08 000000 00000000 00000000", &model.InvalidError{Err: model.ErrQuota}},
	{"bad counter", "01 04 0000 | 0a 000000 00000000 00000000", &model.InvalidError{Err: model.ErrBadCounter}},
	{"yielded", "01 03 0000 | 00 00 0300 01000000 0900000000000000 | 07 00 0000 feffffffffffffff",
		&model.TxnResult{Revision: 9, Ahead: 3, Results: []model.OpResult{{Kind: model.OpAdd, Sum: -2}}}},
	{"access changed meanwhile", "01 04 0000 | 09 000000 00000000 00000000", &model.InvalidError{Err: model.ErrAccessChanged}},
	{"access changed", "01 08 0000 | 0500000000000000", kvmachine.AccessVersion(5)},
	{"missing leases", "01 07 0000 | 01000000 0500000000000000", kvmachine.MissingLeases{5}},
	{"malformed", "01 04 0000 | 04 000000 00000000 00000000", &model.InvalidError{Err: kvop.ErrMalformed}},
	{"compacted", "01 05 0000 | 00 000000 0200000000000000 0300000000000000",
		&model.RevisionError{Asked: 2, Bound: 3, Err: model.ErrCompacted}},
	{"future revision", "01 05 0000 | 01 000000 0400000000000000 0300000000000000",
		&model.RevisionError{Asked: 4, Bound: 3, Err: model.ErrFutureRevision}},
}

func digits(s string) string { return strings.NewReplacer(" ", "", "|", "").Replace(s) }

func TestResultsAreAsDrawn(t *testing.T) {
	for _, r := range results {
		t.Run(r.name, func(t *testing.T) {
			written := kvmachine.AppendResult([]byte("before"), r.data)
			require.Equal(t, digits(r.hex), hex.EncodeToString(written[len("before"):]))
			data, err := kvmachine.DecodeResult(written[len("before"):])
			require.NoError(t, err)
			require.Equal(t, r.data, data)
		})
	}
}

func TestTheFormatPageShowsTheseResults(t *testing.T) {
	page, err := os.ReadFile("../../../docs/internals/format.md")
	require.NoError(t, err)
	for _, r := range results {
		if r.name == "deleted" || r.name == "refused" {
			require.Contains(t, string(page), r.hex)
		}
	}
}

// The result of any command, in any state, survives encoding and decoding, and does not alias other
// memory.
func TestResultsOfCommandsAreReadAsWritten(t *testing.T) {
	g := generator{rand.New(rand.NewPCG(newSeed(t), 1))}
	m := kvmachine.NewMachine(btree.New())
	for i := range statemachine.Index(5000) {
		given := make([]statemachine.Result, 1)
		require.NoError(t, m.Apply([]statemachine.Entry{
			{Index: i + 1, Format: config.HighestFormat, Body: g.command(m.Revision()).body},
		}, i+1, given))
		written := kvmachine.AppendResult(nil, given[0].Data)
		data, err := kvmachine.DecodeResult(written)
		require.NoError(t, err)
		clear(written)
		require.Equal(t, given[0].Data, data)
	}
}

func TestDecodeResultRefusesWhatIsNone(t *testing.T) {
	for name, c := range map[string]struct{ hex, problem string }{
		"newer version":   {"02 01 0000 0700000000000000", "older than the one that wrote it"},
		"unknown kind":    {"01 0a 0000", "kind"},
		"cut off":         {"01 01 0000 07", "number"},
		"bytes after it":  {"01 01 0000 0700000000000000 00", "1 bytes more"},
		"reserved byte":   {"01 01 0100 0700000000000000", "header"},
		"many operations": {"01 03 0000 00 000000 ffffffff 0000000000000000", "operations"},
		"many items":      {"01 03 0000 00 000000 01000000 0000000000000000 05 00 0000 00 000000 00000000 ffffffff", "items"},
	} {
		t.Run(name, func(t *testing.T) {
			b, err := hex.DecodeString(digits(c.hex))
			require.NoError(t, err)
			_, err = kvmachine.DecodeResult(b)
			require.ErrorContains(t, err, c.problem)
			var invalid *model.InvalidError
			require.NotErrorAs(t, err, &invalid, "it would say that nothing was done")
		})
	}
}

func FuzzDecodeResult(f *testing.F) {
	for _, r := range results {
		f.Add(kvmachine.AppendResult(nil, r.data))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		original := string(b)
		data, err := kvmachine.DecodeResult(b)
		if err != nil {
			return
		}
		if again := kvmachine.AppendResult(nil, data); string(again) != original {
			t.Fatalf("%x was accepted, but is written as %x", original, again)
		}
	})
}
