//go:build long

package joining_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/admission"
)

// The catalog keeps the records of 128 forgotten nodes.
func TestReplacementsLeaveASoleVoterBounded(t *testing.T) {
	onSite(t, 1, func(t *testing.T, s *site) {
		s.edit = hasty
		voter := s.start("voter", 1)
		s.requireOneCluster()
		first := s.start("first", 2)
		s.requireOneCluster()
		s.stop("first")
		const replacements = 170
		for i := range replacements {
			s.start("spare", 3+i)
			s.requireOneCluster()
			s.stop("spare")
			delete(s.disks, "spare")
		}
		stored, err := admission.ReadIdentity(s.disks["voter"], "data")
		require.NoError(t, err)
		require.Less(t, len(stored.Pins), replacements-10)
		require.False(t, slices.ContainsFunc(stored.Pins, func(p admission.Pin) bool { return p.Node == first.ID() }))
		directory, _ := voter.Harness().Met(first.ID())
		require.Zero(t, directory)

		s.start("first", 2)
		s.requireReturned(voter, "first")
		require.NoError(t, voter.Group("log").Role().Err)
	})
}
