package browser

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// TestStoresOfAUser: a user of two stores begins on the one that is here, and follows a link to the other.
func TestStoresOfAUser(t *testing.T) {
	nodes := startCluster(t, 2)
	nodes.leader()
	here, there := nodes.servers[0], nodes.servers[1]
	db := connect(t, here, "")
	for name, node := range map[string]string{"shop": here.id, "archive": there.id, "hidden": there.id} {
		_, err := db.CreateGroup(t.Context(), client.NewGroup{Name: name, Nodes: []string{node}})
		require.NoError(t, err)
	}
	rules := []access.Rule{{Rights: access.Read, Group: "shop"}, {Rights: access.Read, Group: "archive"}}
	_, err := db.ChangeAccess(t.Context(), 0, access.SetRole(access.Role{Name: "reader", Rules: rules}),
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetUser(access.User{Name: "alice", Roles: []string{"reader"}}),
		access.SetToken(access.Token{User: "root", Hash: access.HashToken(rootToken)}),
		access.SetToken(access.Token{User: "alice", Hash: access.HashToken("alice-token")}))
	require.NoError(t, err)

	c := &console{open(t, here.page()+"console/", true), here, db}
	signIn := func() {
		c.fill("secret", "alice-token")
		c.follow("button", "Sign in")
	}
	c.reloadUntil("keys", "h1", "Sign in")
	signIn()
	c.await("h1", "Keys in shop")
	require.Equal(t, "archive (on other nodes) shop", c.text("option"))

	c.follow("#top a", "Cluster")
	c.await("#groups", "archive", "shop")
	require.NotContains(t, c.text("body"), "hidden")
	c.shoot("cluster-of-a-user")

	c.reloadUntil("keys?group=archive", "#consoles", "Open on n2")
	c.shoot("elsewhere")
	c.visit("keys")
	c.shoot("stores")
	c.follow("#elsewhere a", "archive")
	signIn()
	c.await("h1", "Keys in archive")
	c.await("footer", "n2")
}
