package kvtest_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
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
				require.False(t, bridge.Node(c.Host(i).Node()).DeclinesLeadership())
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

func TestConcurrentRemoteDrainsLeaveAMajority(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		remote := c.Client()
		drain := func(id string) error {
			_, err := remote.Drain(t.Context(), id, client.DrainOptions{})
			return err
		}
		c.SetLeader(0)
		for range 20 {
			other := make(chan error)
			go func() { other <- drain("n3") }()
			errs := []error{drain("n2"), <-other}
			require.ErrorIs(t, errors.Join(errs...), client.ErrNoMajority)
			for i, err := range errs {
				require.Equal(t, err == nil, bridge.Node(c.Host(i+1).Node()).DeclinesLeadership())
				c.Host(i + 1).Undrain()
			}
		}
		require.NoError(t, drain("n1"), "its own hand-over is no reason to refuse")
		require.NoError(t, drain("n1"))
	})
}

func TestAClientFindsARevisionByAge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1).Client()
		old, err := c.Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		_, err = c.Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
		found, err := c.RevisionAgo(t.Context(), 5*time.Second)
		require.NoError(t, err)
		require.Equal(t, old, found)
		_, err = c.RevisionAgo(t.Context(), time.Hour)
		require.ErrorContains(t, err, "no node has run for more than")
		_, err = c.RevisionAgo(t.Context(), -time.Hour)
		require.ErrorContains(t, err, "expected 1s or more")
	})
}

func TestUpdateAccessRefusesOnlyNewRulesForUnknownGroups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1).Client()
		restored := access.Role{Name: "r", Rules: []access.Rule{{Rights: access.Read, Group: "gone"}}}
		_, err := c.ChangeAccess(t.Context(), 0, access.SetRole(restored))
		require.NoError(t, err)
		allow := func(group string) error {
			return c.UpdateAccess(t.Context(), func(state *access.State) ([]access.Change, error) {
				role, _ := state.Role("r")
				role.Rules = append(role.Rules, access.Rule{Rights: access.Write, Group: group})
				return []access.Change{access.SetRole(role)}, nil
			})
		}
		require.ErrorContains(t, allow("kw"), `found "kw"`)
		require.NoError(t, allow("kv"))
		require.NoError(t, allow(""))
	})
}
