package snapshot_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

func TestAStoreSharesNoMembersWithItsCallers(t *testing.T) {
	spoil := func(m snapshot.Meta) { m.Base.Configuration.Members[0].ID = "changed" }
	s, given := open(t, disk.New(1)), base(5)
	w, err := s.Create(given)
	require.NoError(t, err)
	spoil(snapshot.Meta{Base: given})
	require.NoError(t, w.Chunk([]byte("data")))
	committed, err := w.Commit()
	require.NoError(t, err)
	spoil(committed)
	spoil(s.List()[0])
	newest, _ := s.Newest()
	require.Equal(t, base(5), newest.Base)

	other := open(t, disk.New(2))
	r, err := other.Receive(newest)
	require.NoError(t, err)
	spoil(newest)
	spoil(r.Meta())
	require.Equal(t, base(5), r.Meta().Base)
	require.NoError(t, r.Close())
	require.Equal(t, base(5), s.List()[0].Base)
}
