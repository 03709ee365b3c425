package kvtest_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestHostDrainNeedsAMajorityWithoutTheNode(t *testing.T) {
	t.Parallel()
	for _, size := range []int{3, 4} {
		synctest.Test(t, func(t *testing.T) {
			c := kvtest.New(t, size)
			ctx := t.Context()
			require.NoError(t, c.Host(2).Drain(ctx))
			require.ErrorContains(t, c.Host(1).Drain(ctx), "drained or stalled: n2, n3")
			c.Host(2).Undrain()
			require.NoError(t, c.Host(0).Drain(ctx))
			c.Host(0).Undrain()
			c.SetLeader(0)
			c.Isolate(2)
			for i := range 3 {
				require.ErrorIs(t, c.Host(i).Drain(ctx), kv.ErrNotReady)
				require.False(t, c.Host(i).Node().DeclinesLeadership())
			}
			require.NoError(t, c.Host(1).Close())
			require.NoError(t, c.Host(0).Close())
		})
	}
}

func TestConcurrentDrainsLeaveAMajority(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		other := make(chan error)
		go func() { other <- c.Host(1).Drain(t.Context()) }()
		require.NotEqual(t, []error{nil, nil}, []error{c.Host(2).Drain(t.Context()), <-other})
	})
}

func TestAMemberIsNotMovedToAnotherPortOfTheCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 2)
		for _, address := range []string{c.Address(0), c.Address(1), c.Host(0).Options().Node.Peers[0].Address} {
			const want = "expected the peer port of n2"
			own := []kv.MemberChange{{Kind: kv.SetAddress, ID: "n2", Address: address}}
			require.ErrorContains(t, c.Host(0).ChangeMembers(t.Context(), own), want)
			remote := []client.MemberChange{{Kind: client.SetAddress, ID: "n2", Address: address}}
			require.ErrorContains(t, c.Client().ChangeMembers(t.Context(), "kv", remote, nil), want)
		}
	})
}

func TestAClientDoesNotRevokeTheLastAdministratorsToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1).ClientWith(client.Options{Token: "old"})
		token := func(secret string) access.Change {
			return access.SetToken(access.Token{Hash: access.HashToken(secret), User: "root"})
		}
		root := access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})
		_, err := c.ChangeAccess(t.Context(), 0, root, token("old"))
		require.NoError(t, err)
		revoke := access.RemoveToken(access.HashToken("old"))
		_, err = c.ChangeAccess(t.Context(), 0, revoke)
		require.ErrorContains(t, err, "no administrator would have a token")
		_, err = c.ChangeAccess(t.Context(), 0, revoke, token("new"))
		require.NoError(t, err)
	})
}
