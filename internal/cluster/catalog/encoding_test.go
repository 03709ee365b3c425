package catalog

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func sampleEntry() []byte {
	d := Definition{ID: 1, Name: "a", Machine: true, SegmentSize: 2}
	body, _ := Entry([]Command{
		{Found: &Founding{Members: members("n1"), Empty: true}},
		{Register: &Register{Definition: d, Claim: Claim{"n1", 3}, Started: true, Members: members("n1")}},
		{Report: &Report{d, 4, 0, 5, members("n1"), []raft.NodeID{"p"}, []raft.GroupID{6}, 0}},
		{Join: &Join{ID: "n2", Directory: [16]byte{7}, Address: "x", Replace: "r", Permitted: true}},
		{Change: &Change{[]raft.MemberChange{{Kind: raft.SetPriority, ID: "n1", Priority: 8}}, []raft.NodeID{"n2"}}},
		{Create: &Create{Definition{Name: "b"}, Placement{1, "s"}, []raft.NodeID{"n1"}, 9}},
		{Drop: &Definition{ID: 2, Name: "b"}},
		{Listed: "n1"},
		{Auth: &AuthReport{d, Auth{3, true}}},
		{Auth: &AuthReport{d, Auth{2, false}}}, // too late
	}, 1<<20)
	return body
}

func machineAfter(body []byte) (*Machine, error) {
	m, _ := (&Factory{Changed: func() {}}).Open(statemachine.Place{})
	return m.(*Machine), m.Apply([]statemachine.Entry{{Index: 1, Body: body}}, 1, make([]statemachine.Result, 1))
}

func TestGoldenEntry(t *testing.T) {
	const golden = "010a011c01000100026e3100002100006e31000000000000000000000000000001000000000000000000000000000101" +
		"01610102026e310300011c01000100026e3100002100006e310000000000000000000000000000000000000000000000" +
		"0101016101020400051c01000100026e3100002100006e31000000000000000000000000000001017001060000000102" +
		"6e3207000000000000000000000000000000017800017201000000000000000000010107026e31000800000000000000" +
		"000000000000000000000001026e3200000000000000000001000162000001017301026e310900000000000000000001" +
		"02016200000000000000000000000000026e310000000000000000000101016101020301000000000000000001010161" +
		"01020200"
	require.Equal(t, golden, hex.EncodeToString(sampleEntry()))
}

func TestGoldenSnapshot(t *testing.T) {
	const golden = "010102026e316e3100000000000000000000000000000008020001026e32070000000000000000000000000000000178" +
		"000200090101016101020000011c01000100026e3100002100006e31000000000000000000000000000005020101026e" +
		"3200000000000000000000000000000000000000010107026e3100080000000000000000000000000000000000000102" +
		"6e31030301020102"
	m, err := machineAfter(sampleEntry())
	require.NoError(t, err)
	image, err := m.Image()
	require.NoError(t, err)
	var restored Machine
	require.NoError(t, restored.Restore(image))
	require.Equal(t, m.State().Nodes, restored.State().Nodes)
	require.Equal(t, golden, hex.EncodeToString(encode(restored.State().format(), restored.State().Code)))
}

func TestMalformedEntriesNeverPanic(t *testing.T) {
	body := sampleEntry()
	for i := range body {
		_, err := machineAfter(body[:i])
		require.ErrorIs(t, err, codec.ErrMalformed)
		for _, mask := range []byte{1, 2, 0x80} {
			changed := slices.Clone(body)
			changed[i] ^= mask
			m, _ := machineAfter(changed) // It may be another valid entry.
			require.NoError(t, decode(encode(m.State().format(), m.State().Code), new(State).Code))
		}
	}
}
