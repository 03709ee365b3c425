package node_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// openToJoin starts three nodes with two groups that let others join.
func openToJoin(t *testing.T) *testCluster {
	c := newTestCluster(t, 3, storeGroup(), logGroup())
	for _, p := range c.peers {
		opts := c.options(p.ID)
		opts.AllowJoin = true
		c.startWith(opts)
	}
	twoLeaders(t, c)
	return c
}

// seed starts a node that joins through n3 and an address where no node runs.
func (c *testCluster) seed(id, replace node.NodeID) *node.Node {
	if c.disks[id] == nil {
		c.disks[id] = disk.New(uint64(len(c.disks)))
	}
	opts := c.options(id)
	opts.Peers, opts.Seeds, opts.Replace, opts.AllowJoin = nil, []string{"memory:down", "memory:n3"}, replace, true
	n := c.startWith(opts)
	n.StartJoin()
	return n
}

func TestTwoNodesJoinAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openToJoin(t)
		n4, n5 := c.seed("n4", ""), c.seed("n5", "")
		require.Error(t, n4.Joining())
		require.NoError(t, n4.WaitJoined(testContext(t)))
		require.NoError(t, n5.WaitJoined(testContext(t)))
		time.Sleep(time.Second)
		c.requireVoters("n1", "n1", "n2", "n3", "n4", "n5")

		require.NoError(t, c.changeAll("n1", nil, remove("n4"), demote("n5")))
		for _, id := range []node.NodeID{"n4", "n5"} {
			c.stop(id)
			require.NoError(t, c.seed(id, "").Joining(), "a restart asks for nothing")
		}
		time.Sleep(10 * time.Second)
		c.requireVoters("n1", "n1", "n2", "n3")
	})
}

func TestOnlyALostMemberIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openToJoin(t)
		c.network.Cut("n1", "n2") // n3 alone can tell that n2 is alive
		c.network.Cut("n2", "n1")
		n4 := c.seed("n4", "n2")
		time.Sleep(20 * time.Second)
		require.ErrorContains(t, n4.Joining(), "n2 is replaced only once it is lost")
		require.Len(t, c.nodes["n1"].Group("kv").Members().Configuration.Members, 3)

		c.stop("n2")
		require.NoError(t, n4.WaitJoined(testContext(t)))
		time.Sleep(time.Second)
		c.requireVoters("n1", "n1", "n3", "n4")
		require.Len(t, c.nodes["n1"].Group("log").Members().Configuration.Members, 3)
	})
}

// A host keeps running when one of its groups is damaged, and may lead the others.
func TestAMemberThatCannotOpenOneGroupLetsNodesJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openToJoin(t)
		c.stop("n3")
		all, opts := c.groups, c.options("n3")
		c.groups, opts.AllowJoin = all[:1], true
		c.startWith(opts)
		c.groups = all
		time.Sleep(time.Second)
		require.NoError(t, c.leader("kv").Transfer(testContext(t), "n3"))

		require.NoError(t, c.seed("n4", "").WaitJoined(testContext(t)))
		c.requireVoters("n4", "n1", "n2", "n3", "n4")
	})
}

func TestARefusedNodeIsToldWhy(t *testing.T) {
	for reason, start := range map[string]func(t *testing.T) (*testCluster, *node.Node){
		"set AllowJoin": func(t *testing.T) (*testCluster, *node.Node) {
			c := newTestCluster(t, 3, storeGroup(), logGroup())
			twoLeaders(t, c)
			return c, c.seed("n4", "")
		},
		"choose a new id": func(t *testing.T) (*testCluster, *node.Node) {
			c := openToJoin(t)
			c.stop("n2")
			moved := node.MemberChange{Kind: node.SetAddress, ID: "n2", Address: "memory:elsewhere"}
			require.NoError(t, c.nodes["n1"].ChangeMembers(testContext(t), []node.MemberChange{moved}))
			time.Sleep(time.Second)
			delete(c.disks, "n2")
			return c, c.seed("n2", "")
		},
		"n9 is not a member": func(t *testing.T) (*testCluster, *node.Node) {
			c := openToJoin(t)
			return c, c.seed("n4", "n9")
		},
		`n3 has group 2 "log"`: func(t *testing.T) (*testCluster, *node.Node) {
			c := openToJoin(t)
			c.groups = c.groups[:1]
			return c, c.seed("n4", "")
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, n := start(t)
			err := n.WaitJoined(testContext(t))
			require.ErrorIs(t, err, node.ErrJoinRefused)
			require.ErrorContains(t, err, reason)
			time.Sleep(3 * time.Second)
			require.Len(t, c.nodes["n1"].Group("kv").Members().Configuration.Members, 3)
		})
	}
}

func TestAllNodesStartFromTheSameOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup())
		options := func(id node.NodeID) node.Options {
			opts := c.options(id)
			opts.Peers, opts.Seeds, opts.AllowJoin = c.peers[:1], []string{"memory:n1", "memory:n2", "memory:n3"}, true
			return opts
		}
		for _, id := range []node.NodeID{"n3", "n2", "n1"} {
			c.startWith(options(id)).StartJoin()
			time.Sleep(time.Second)
		}
		for _, n := range c.nodes {
			require.NoError(t, n.WaitJoined(testContext(t)))
		}
		time.Sleep(time.Second)
		c.requireVoters("n1", "n1", "n2", "n3")

		c.stop("n1")
		c.disks["n1"] = disk.New(7)
		c.stop("n2")
		c.stop("n3")
		n1 := c.startWith(options("n1"))
		n1.StartJoin()
		time.Sleep(10 * time.Second)
		require.Nil(t, n1.Lineage(), "it founds no second cluster while its seeds are down")
		require.ErrorContains(t, n1.Cluster().Waiting, "memory:n2")

		c.startWith(options("n2"))
		c.startWith(options("n3"))
		time.Sleep(15 * time.Second)
		require.Equal(t, c.nodes["n2"].Lineage(), n1.Lineage())
		c.requireVoters("n2", n1.ID(), "n2", "n3")
	})
}

func TestContradictoryJoinOptionsAreRejected(t *testing.T) {
	seeds := []string{"a:1"}
	for want, opts := range map[string]node.Options{
		"Options.Seeds needs":     {Seeds: seeds},
		"AllowJoin needs":         {AllowJoin: true},
		"it needs Options.Seeds":  {Listen: "b:1", Replace: "n2"},
		"needs a new ID":          {Listen: "b:1", Seeds: seeds, Replace: "n1"},
		"as host:port":            {Listen: "b:1", Seeds: []string{"n2=a:1"}},
		"first node of a new clu": {Seeds: seeds, Peers: []node.Peer{{ID: "n1", Address: "b:1"}}},
	} {
		opts.Dir = "data"
		require.ErrorContains(t, opts.Validate(), want)
	}
}

// The test is not parallel, because its TLS handshakes have deadlines in real time.
func TestACertificateCanPermitJoining(t *testing.T) {
	authority, ca, err := secure.NewAuthority("ledgerkv", 2*time.Hour)
	require.NoError(t, err)
	type issuer = func(string, []string, time.Duration) (secure.Pair, error)
	start := func(id node.NodeID, certified string, issue issuer, seeds ...string) *node.Node {
		pair, err := issue(certified, []string{"127.0.0.1"}, time.Hour)
		require.NoError(t, err)
		dir := t.TempDir()
		file := func(name string, content []byte) string {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
			return filepath.Join(dir, name)
		}
		identity, err := secure.Load(secure.Options{CA: file("ca", ca.Cert), Cert: file("crt", pair.Cert), Key: file("key", pair.Key)})
		require.NoError(t, err)
		n, err := node.Open(node.Options{Dir: "data", ID: id, Listen: "127.0.0.1:0", Seeds: seeds, TLS: identity,
			FS: disk.New(1), Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		t.Cleanup(func() { n.Close() })
		_, err = n.OpenGroup(storeGroup())
		require.NoError(t, err)
		n.StartJoin()
		return n
	}
	first := start("n1", "n1", authority.Node)
	impostor := start("n4", "n2", authority.JoiningNode, first.Addr())
	require.ErrorContains(t, start("n3", "n3", authority.Node, first.Addr()).WaitJoined(testContext(t)), "AllowJoin")
	require.NoError(t, start("n2", "n2", authority.JoiningNode, first.Addr()).WaitJoined(testContext(t)))
	require.Eventually(t, func() bool {
		return strings.Contains(impostor.Joining().Error(), "expected a certificate for the node n4")
	}, time.Minute, 10*time.Millisecond)
	require.Equal(t, []node.NodeID{"n1", "n2"}, first.Group("kv").Members().Configuration.Voters())
}
