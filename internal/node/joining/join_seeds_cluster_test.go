package joining_test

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
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
)

// openToJoin starts three nodes with two groups that let others join.
func openToJoin(t *testing.T) *clustertest.Cluster {
	c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
	for _, p := range c.Peers {
		opts := c.Options(p.ID)
		opts.AllowJoin = true
		c.StartWith(opts)
	}
	clustertest.TwoLeaders(t, c)
	return c
}

// startJoiner starts a node that joins through n3 and an address where no node runs.
func startJoiner(c *clustertest.Cluster, id, replace raft.NodeID) *instance.Node {
	if c.Disks[id] == nil {
		c.Disks[id] = disk.New(uint64(len(c.Disks)))
	}
	opts := c.Options(id)
	opts.Peers, opts.Seeds, opts.Replace, opts.AllowJoin = nil, []string{"memory:down", "memory:n3"}, replace, true
	n := c.StartWith(opts)
	n.StartJoin()
	return n
}

func TestTwoNodesJoinAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openToJoin(t)
		n4, n5 := startJoiner(c, "n4", ""), startJoiner(c, "n5", "")
		require.Error(t, n4.Joining())
		require.NoError(t, n4.WaitJoined(clustertest.Context(t)))
		require.NoError(t, n5.WaitJoined(clustertest.Context(t)))
		time.Sleep(time.Second)
		c.RequireVoters("n1", "n1", "n2", "n3", "n4", "n5")

		require.NoError(t, c.ChangeAll("n1", nil, clustertest.Remove("n4"), clustertest.Demote("n5")))
		for _, id := range []raft.NodeID{"n4", "n5"} {
			c.Stop(id)
			require.NoError(t, startJoiner(c, id, "").Joining(), "a restart asks for nothing")
		}
		time.Sleep(10 * time.Second)
		c.RequireVoters("n1", "n1", "n2", "n3")
	})
}

func TestOnlyALostMemberIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openToJoin(t)
		c.Network.Cut("n1", "n2") // n3 alone can tell that n2 is alive
		c.Network.Cut("n2", "n1")
		n4 := startJoiner(c, "n4", "n2")
		time.Sleep(20 * time.Second)
		require.ErrorContains(t, n4.Joining(), "n2 is replaced only once it is lost")
		require.Len(t, c.Nodes["n1"].Group("kv").Members().Configuration.Members, 3)

		c.Stop("n2")
		require.NoError(t, n4.WaitJoined(clustertest.Context(t)))
		time.Sleep(time.Second)
		c.RequireVoters("n1", "n1", "n3", "n4")
		require.Len(t, c.Nodes["n1"].Group("log").Members().Configuration.Members, 3)
	})
}

// A host keeps running when one of its groups is damaged, and may lead the others.
func TestAMemberThatCannotOpenOneGroupLetsNodesJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openToJoin(t)
		c.Stop("n3")
		all, opts := c.Groups, c.Options("n3")
		c.Groups, opts.AllowJoin = all[:1], true
		c.StartWith(opts)
		c.Groups = all
		time.Sleep(time.Second)
		require.NoError(t, c.Leader("kv").Transfer(clustertest.Context(t), "n3"))

		require.NoError(t, startJoiner(c, "n4", "").WaitJoined(clustertest.Context(t)))
		c.RequireVoters("n4", "n1", "n2", "n3", "n4")
	})
}

func TestARefusedNodeIsToldWhy(t *testing.T) {
	for reason, start := range map[string]func(t *testing.T) (*clustertest.Cluster, *instance.Node){
		"set AllowJoin": func(t *testing.T) (*clustertest.Cluster, *instance.Node) {
			c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
			clustertest.TwoLeaders(t, c)
			return c, startJoiner(c, "n4", "")
		},
		"choose a new id": func(t *testing.T) (*clustertest.Cluster, *instance.Node) {
			c := openToJoin(t)
			c.Stop("n2")
			moved := raft.MemberChange{Kind: raft.SetAddress, ID: "n2", Address: "memory:elsewhere"}
			require.NoError(t, c.Nodes["n1"].ChangeMembers(clustertest.Context(t), []raft.MemberChange{moved}))
			time.Sleep(time.Second)
			delete(c.Disks, "n2")
			return c, startJoiner(c, "n2", "")
		},
		"n9 is not a member": func(t *testing.T) (*clustertest.Cluster, *instance.Node) {
			c := openToJoin(t)
			return c, startJoiner(c, "n4", "n9")
		},
		`n3 has group 2 "log"`: func(t *testing.T) (*clustertest.Cluster, *instance.Node) {
			c := openToJoin(t)
			c.Groups = c.Groups[:1]
			return c, startJoiner(c, "n4", "")
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, n := start(t)
			err := n.WaitJoined(clustertest.Context(t))
			require.ErrorIs(t, err, config.ErrJoinRefused)
			require.ErrorContains(t, err, reason)
			time.Sleep(3 * time.Second)
			require.Len(t, c.Nodes["n1"].Group("kv").Members().Configuration.Members, 3)
		})
	}
}

func TestAllNodesStartFromTheSameOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup())
		options := func(id raft.NodeID) config.Options {
			opts := c.Options(id)
			opts.Peers, opts.Seeds, opts.AllowJoin = c.Peers[:1], []string{"memory:n1", "memory:n2", "memory:n3"}, true
			return opts
		}
		for _, id := range []raft.NodeID{"n3", "n2", "n1"} {
			c.StartWith(options(id)).StartJoin()
			time.Sleep(time.Second)
		}
		for _, n := range c.Nodes {
			require.NoError(t, n.WaitJoined(clustertest.Context(t)))
		}
		time.Sleep(time.Second)
		c.RequireVoters("n1", "n1", "n2", "n3")

		c.Stop("n1")
		c.Disks["n1"] = disk.New(7)
		c.Stop("n2")
		c.Stop("n3")
		n1 := c.StartWith(options("n1"))
		n1.StartJoin()
		time.Sleep(10 * time.Second)
		require.Nil(t, n1.Lineage(), "it founds no second cluster while its seeds are down")
		require.ErrorContains(t, n1.Cluster().Waiting, "memory:n2")

		c.StartWith(options("n2"))
		c.StartWith(options("n3"))
		time.Sleep(15 * time.Second)
		require.Equal(t, c.Nodes["n2"].Lineage(), n1.Lineage())
		c.RequireVoters("n2", n1.ID(), "n2", "n3")
	})
}

// The test is not parallel, because its TLS handshakes have deadlines in real time.
func TestACertificateCanPermitJoining(t *testing.T) {
	authority, ca, err := secure.NewAuthority("ledgerkv", 2*time.Hour)
	require.NoError(t, err)
	type issuer = func(string, []string, time.Duration) (secure.Pair, error)
	start := func(id raft.NodeID, certified string, issue issuer, seeds ...string) *instance.Node {
		pair, err := issue(certified, []string{"127.0.0.1"}, time.Hour)
		require.NoError(t, err)
		dir := t.TempDir()
		file := func(name string, content []byte) string {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
			return filepath.Join(dir, name)
		}
		identity, err := secure.Load(secure.Options{CA: file("ca", ca.Cert), Cert: file("crt", pair.Cert),
			Key: file("key", pair.Key)})
		require.NoError(t, err)
		n, err := instance.Open(config.Options{Dir: "data", ID: id, Listen: "127.0.0.1:0", Seeds: seeds, TLS: identity,
			FS: disk.New(1), Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		t.Cleanup(func() { n.Close() })
		_, err = n.OpenGroup(clustertest.StoreGroup())
		require.NoError(t, err)
		n.StartJoin()
		return n
	}
	first := start("n1", "n1", authority.Node)
	impostor := start("n4", "n2", authority.JoiningNode, first.Addr())
	require.ErrorContains(t, start("n3", "n3", authority.Node, first.Addr()).WaitJoined(clustertest.Context(t)),
		"AllowJoin")
	require.NoError(t, start("n2", "n2", authority.JoiningNode, first.Addr()).WaitJoined(clustertest.Context(t)))
	require.Eventually(t, func() bool {
		return strings.Contains(impostor.Joining().Error(), "expected a certificate for the node n4")
	}, time.Minute, 10*time.Millisecond)
	require.Equal(t, []raft.NodeID{"n1", "n2"}, first.Group("kv").Members().Configuration.Voters())
}
