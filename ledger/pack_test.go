package ledger

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestOnlyADataRecordHasTheFlagOfAPack(t *testing.T) {
	r := newRig(t)
	_, err := r.l.AppendPack(raft.Entry{ID: raft.EntryID{Index: 1, Term: 1}, Kind: raft.KindEmpty}, 0, r.now)
	require.ErrorContains(t, err, "expected a data entry")
	e := r.entry(1, 10)
	_, err = r.l.AppendPack(e, BodyChecksum(e.Body), r.now)
	require.NoError(t, err)
	r.append(1, 1, 10)
	r.flush()
	r.reopen()
	record, err := r.l.Record(1)
	require.NoError(t, err)
	require.EqualValues(t, flagPack, record.Flags)

	record.Kind = raft.KindConfig
	_, _, err = DecodeRecord(AppendRecord(nil, &record))
	require.ErrorAs(t, err, new(*unknownFormat))
}
