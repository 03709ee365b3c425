package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
)

func TestARecoveryKeepsAGroupWhoseReplacementWasStillLoading(t *testing.T) {
	present := catalog.Group{
		Definition: catalog.Definition{ID: 1, Name: "acme"}, Placement: new(catalog.Placement), Active: true,
	}
	hidden := catalog.Group{
		Definition: catalog.Definition{ID: 2, Name: "acme"}, Placement: new(catalog.Placement),
		Source: &catalog.Source{Replaces: present.ID},
	}
	r := &recovery{catalog: &catalog.State{Groups: []catalog.Group{present, hidden}}}
	require.NoError(t, r.mergeGroups())
	require.Equal(t, []datadir.Group{datadir.Group(present.Definition)}, r.groups)
}
