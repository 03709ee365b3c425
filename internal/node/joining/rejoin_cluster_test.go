package joining_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
)

func TestEveryNodeRejoinsWithAnEmptyDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.Running(t), clustertest.Context(t)
		written, err := c.Leader("log").Append(ctx, replica.AppendOptions{}, []byte("kept"))
		require.NoError(t, err)
		require.NoError(t, c.ChangeAll("n1", nil, raft.MemberChange{Kind: raft.SetPriority, ID: "n2", Priority: 3}))
		for _, name := range []raft.NodeID{"n2", "n1", "n3", "n2"} {
			c.Wipe(name)
			n := c.Rejoin(name)
			require.Error(t, n.Joining())
			require.NoError(t, n.WaitJoined(ctx))
			require.Equal(t, name.WithDirectory(n.Directory()), n.ID())
			c.RequireRunningVote()
			record, err := n.Group("log").Record(written.Index)
			require.NoError(t, err)
			require.Equal(t, "kept", string(record.Body))
		}
		self, _ := c.Nodes["n2"].Group("kv").Self()
		require.EqualValues(t, 3, self.Priority)

		for _, name := range []raft.NodeID{"n1", "n2", "n3"} {
			c.Stop(name)
		}
		require.NoError(t, c.Start("n1").Joining(), "the directory has its ID, with or without the option")
		require.NoError(t, c.Rejoin("n2").Joining())
		require.NoError(t, c.Rejoin("n3").Joining())
		clustertest.TwoLeaders(t, c)
		c.RequireRunningVote()
	})
}

func TestRejoinDoesNotChangeTheFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
		n1 := c.Rejoin("n1")
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, n1.Joining(), "memory:n3")
		c.Stop("n1")
		c.Start("n2")
		for _, n := range []*instance.Node{c.Rejoin("n1"), c.Rejoin("n3")} {
			require.NoError(t, n.WaitJoined(clustertest.Context(t)))
		}
		clustertest.TwoLeaders(t, c)
		c.RequireVoters("n1", "n1", "n2", "n3")
		require.EqualValues(t, datadir.BaseFormat, c.Leader("kv").Ledger().Format())
	})
}

func TestAWipedNodeThatStartsFirstRejoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Running(t)
		c.Stop("n1")
		c.Stop("n3")
		c.Wipe("n2")
		n2 := c.Rejoin("n2")
		time.Sleep(tier.Pick(3*time.Second, 10*time.Second))
		require.False(t, n2.Admitted())
		c.Start("n1")
		time.Sleep(tier.Pick(8*time.Second, 20*time.Second))
		require.ErrorContains(t, n2.Joining(), "waiting for a leader", "n1 must not get a majority from an empty disk")
		require.Empty(t, n2.Group("kv").Members().Configuration.Members)
		c.Start("n3")
		require.NoError(t, n2.WaitJoined(clustertest.Context(t)))
		c.RequireRunningVote()
	})
}

func TestANodeThatDecidesToRejoinEndsItsLinksAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Running(t)
		c.Wipe("n2")
		n2 := c.Rejoin("n2")
		time.Sleep(time.Second)
		require.True(t, n2.Admitted())
		require.Empty(t, n2.Peers(), "they would end later, perhaps during the leader's first transfer")
	})
}

func TestARefusedNodeRejoinsOnceItHasTheOption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Running(t)
		c.Wipe("n2")
		n2 := c.Start("n2")
		time.Sleep(time.Second)
		require.Contains(t, n2.Peers()[0].Problem, "Rejoin (--rejoin)")
		c.Stop("n2")
		require.NoError(t, c.Rejoin("n2").WaitJoined(clustertest.Context(t)))
		c.RequireRunningVote()
	})
}

func TestANodeThatIsWipedWhileItRejoinsRejoinsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Running(t)
		c.Wipe("n2")
		n2 := c.Rejoin("n2")
		for added := false; !added; _, added = n2.Group("kv").Self() {
			time.Sleep(time.Millisecond)
		}
		c.Wipe("n2")
		require.NoError(t, c.Rejoin("n2").WaitJoined(clustertest.Context(t)))
		c.RequireRunningVote()
	})
}

func TestRejoinNeverReplacesALiveMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Running(t)
		old := c.Nodes["n2"]
		c.Nodes["old"] = old
		c.Disks["n2"] = disk.New(1)
		elsewhere := raft.NodeID("n2").WithDirectory(model.UUID{}) // another address on the network
		twin := c.Rejoin("n2", func(o *config.Options) {
			o.Transport, o.Listen = c.Network.Transport(elsewhere), "memory:"+string(elsewhere)
		})
		time.Sleep(30 * time.Second)
		require.ErrorContains(t, twin.Joining(), "n2 is replaced only once it is lost")
		require.Len(t, old.Group("kv").Members().Configuration.Members, 3)

		c.Stop("old")
		require.NoError(t, twin.WaitJoined(clustertest.Context(t)))
		c.RequireRunningVote()
	})
}

func TestARejoinedNodeGetsNoVoteThatItLacked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.Running(t), clustertest.Context(t)
		_, err := c.Leader("kv").ChangeMembers(ctx, []raft.MemberChange{clustertest.Remove("n2")}, nil)
		require.NoError(t, err)
		_, err = c.Nodes["n1"].Group("log").ChangeMembers(ctx, []raft.MemberChange{clustertest.Demote("n2")}, nil)
		require.NoError(t, err)
		c.Wipe("n2")
		n2 := c.Rejoin("n2")
		require.NoError(t, n2.WaitJoined(ctx))
		time.Sleep(5 * time.Second)
		require.Equal(t, "(n1 n3)", c.Leader("kv").Members().Configuration.String())
		require.Equal(t, []raft.NodeID{n2.ID()}, c.Leader("log").Members().Configuration.Learners())

		require.NoError(t, c.ChangeAll("n1", nil, clustertest.Remove("n2")))
		c.Wipe("n2")
		err = c.Rejoin("n2").WaitJoined(ctx)
		require.ErrorIs(t, err, config.ErrJoinRefused, "a node that was removed needs permission")
		require.ErrorContains(t, err, "AllowJoin")
	})
}

func TestARejoiningNodeMustKnowOnlyTheFormatsOfItsGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.Running(t), clustertest.Context(t)
		c.Wipe("n2")
		n2 := c.Rejoin("n2", func(o *config.Options) { o.Format = datadir.BaseFormat - 1 })
		err := n2.WaitJoined(ctx)
		require.ErrorIs(t, err, config.ErrJoinRefused)
		require.ErrorContains(t, err, `group "kv" has entry format`)

		_, err = c.Nodes["n1"].Group("kv").ChangeMembers(ctx, []raft.MemberChange{clustertest.Remove("n2")}, nil)
		require.NoError(t, err)
		time.Sleep(2 * time.Second) // until it has asked again
		require.NoError(t, n2.WaitJoined(ctx))
		require.Equal(t, []raft.NodeID{"n1", n2.ID(), "n3"}, n2.Group("log").Members().Configuration.Voters())
		require.Equal(t, "(n1 n3)", c.Leader("kv").Members().Configuration.String())
	})
}

func TestANodeRejoinsIfALeaderDoesNotKnowItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.Running(t), clustertest.Context(t)
		_, err := c.Nodes["n1"].Group("kv").ChangeMembers(ctx,
			[]raft.MemberChange{clustertest.Remove("n2"), clustertest.Remove("n3")}, nil)
		require.NoError(t, err)
		c.Wipe("n4")
		require.NoError(t, c.Rejoin("n4", c.AddedByHand).WaitJoined(ctx))
		add := raft.MemberChange{Kind: raft.AddVoter, ID: "n4", Address: "memory:n4"}
		_, err = c.Nodes["n1"].Group("kv").ChangeMembers(ctx, []raft.MemberChange{add, clustertest.Demote("n1")}, nil)
		require.NoError(t, err)

		c.Wipe("n2")
		n2 := c.Rejoin("n2")
		require.NoError(t, n2.WaitJoined(ctx))
		require.Equal(t, []raft.NodeID{"n1", n2.ID(), "n3"}, n2.Group("log").Members().Configuration.Voters())
		require.Equal(t, "(n4) learners=(n1)", c.Nodes["n4"].Group("kv").Members().Configuration.String())
	})
}

func TestANodeThatLeadsItsFirstGroupFinishesRejoiningAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.Running(t), clustertest.Context(t)
		c.Wipe("n2")
		require.NoError(t, c.Rejoin("n2").WaitJoined(ctx))
		c.Groups = append(c.Groups, config.GroupOptions{ID: 3, Name: "new", SegmentSize: 1 << 16})
		for _, name := range []raft.NodeID{"n2", "n1", "n3"} {
			c.Stop(name)
			c.Start(name)
		}
		c.Stop("n2")
		require.NoError(t, c.Disks["n2"].LoseName("data/JOINED")) // as if it had not got that far
		n2 := c.Start("n2")
		time.Sleep(2 * time.Second)
		require.NoError(t, c.Leader("kv").Transfer(ctx, "n2"))
		n2.StartJoin()
		require.NoError(t, n2.WaitJoined(ctx))
		c.RequireRunningVote()
	})
}

func TestARejoinedMemberIsChangedByItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.Running(t), clustertest.Context(t)
		c.Wipe("n2")
		n2 := c.Rejoin("n2")
		require.NoError(t, n2.WaitJoined(ctx))
		time.Sleep(time.Second)
		require.NoError(t, c.Leader("kv").Transfer(ctx, "n2"))
		require.Equal(t, raft.Leader, n2.Group("kv").Role().Role)

		require.NoError(t, c.ChangeAll("n1", nil, raft.MemberChange{Kind: raft.PromoteMember, ID: n2.ID()},
			clustertest.Remove("n2")))
		c.RequireRunningVote() // the replacement was made already
		require.NoError(t, c.ChangeAll("n1", nil, clustertest.Demote("n2")))
		c.RequireVoters("n1", "n1", "n3")
		require.NoError(t, c.ChangeAll("n2", nil, clustertest.Remove("n2")))
		time.Sleep(time.Second)
		require.Len(t, c.Leader("log").Members().Configuration.Members, 2)
	})
}

func TestTheFirstNodeRejoinsInsteadOfStartingASecondCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup()), clustertest.Context(t)
		same := func(o *config.Options) {
			o.Peers, o.Seeds, o.AllowJoin = c.Peers[:1], []string{"memory:n1", "memory:n2", "memory:n3"}, true
		}
		for _, n := range []*instance.Node{c.Rejoin("n1", same), c.Rejoin("n2", same), c.Rejoin("n3", same)} {
			require.NoError(t, n.WaitJoined(ctx))
		}
		time.Sleep(time.Second)
		c.RequireVoters("n1", "n1", "n2", "n3")

		c.Stop("n2")
		c.Stop("n3")
		c.Wipe("n1")
		n1 := c.Rejoin("n1", same)
		time.Sleep(10 * time.Second)
		require.False(t, n1.Admitted())
		require.Zero(t, n1.Group("kv").Role().Term)
		c.Rejoin("n2", same)
		c.Rejoin("n3", same)
		require.NoError(t, n1.WaitJoined(ctx))
		c.RequireRunningVote()

		c.Wipe("n3") // which had joined through the seeds
		require.NoError(t, c.Rejoin("n3", same).WaitJoined(ctx))
		c.RequireRunningVote()
	})
}

func TestARejoinedNodeTakesItsPlaceInANewGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.Running(t), clustertest.Context(t)
		c.Wipe("n2")
		require.NoError(t, c.Rejoin("n2").WaitJoined(ctx))
		_, err := c.Nodes["n1"].Group("log").ChangeMembers(ctx, []raft.MemberChange{clustertest.Demote("n2")}, nil)
		require.NoError(t, err)
		c.Groups = append(c.Groups, config.GroupOptions{ID: 3, Name: "new", SegmentSize: 1 << 16})
		for _, name := range []raft.NodeID{"n2", "n1", "n3"} {
			c.Stop(name)
			c.Rejoin(name)
		}
		n2 := c.Nodes["n2"]
		require.NoError(t, n2.WaitJoined(ctx))
		time.Sleep(time.Second)
		require.Equal(t, []raft.NodeID{"n1", n2.ID(), "n3"}, c.Leader("new").Members().Configuration.Voters())
		require.Equal(t, []raft.NodeID{n2.ID()}, c.Leader("log").Members().Configuration.Learners())
	})
}

func TestANodeWithRejoinCanBeAddedByHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.Running(t), clustertest.Context(t)
		c.Wipe("n4")
		require.NoError(t, c.Rejoin("n4", c.AddedByHand).WaitJoined(ctx))
		add := raft.MemberChange{Kind: raft.AddLearner, ID: "n4", Address: "memory:n4", Promote: true}
		require.NoError(t, c.ChangeAll("n1", nil, add))
		c.RequireRunningVote()

		c.Wipe("n4")
		require.NoError(t, c.Rejoin("n4", c.AddedByHand).WaitJoined(ctx))
		c.RequireRunningVote()
	})
}

func TestTwoWipedNodesOfThreeDoNotOutvoteTheSurvivor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Running(t)
		c.Stop("n1")
		c.Wipe("n2")
		c.Wipe("n3")
		n2, n3 := c.Rejoin("n2"), c.Rejoin("n3")
		time.Sleep(5 * time.Second)
		c.Start("n1")
		ctx, cancel := context.WithTimeout(context.Background(), tier.Pick(8*time.Second, 30*time.Second))
		defer cancel()
		require.ErrorContains(t, n2.WaitJoined(ctx), "waiting for a leader")
		for _, n := range []*instance.Node{n2, n3} {
			require.Zero(t, n.Group("kv").Synced())
		}
	})
}

// Both nodes list each other as initial members, so they are connected before either has met the cluster.
func TestTwoNodesRejoinARecoveredClusterTogether(t *testing.T) {
	clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
		c.Wipe("n2")
		c.Wipe("n3")
		nodes := []*instance.Node{c.Rejoin("n2"), c.Rejoin("n3")}
		time.Sleep(time.Second)
		n1 := c.RecoverAndStart()
		for _, n := range nodes {
			require.NoError(t, n.WaitJoined(clustertest.Context(t)))
			require.Equal(t, n1.Timeline(), n.Timeline())
		}
	})
}

// The test is not parallel, because its TLS handshakes have deadlines in real time.
func TestANodeRejoinsWithItsOldCertificate(t *testing.T) {
	authority, ca, err := secure.NewAuthority("ledgerkv", 2*time.Hour)
	require.NoError(t, err)
	start := func(name raft.NodeID, certified string, seeds ...string) *instance.Node {
		pair, err := authority.Node(certified, []string{"127.0.0.1"}, time.Hour)
		require.NoError(t, err)
		dir := t.TempDir()
		file := func(name string, content []byte) string {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
			return filepath.Join(dir, name)
		}
		identity, err := secure.Load(secure.Options{
			CA: file("ca", ca.Cert), Cert: file("crt", pair.Cert), Key: file("key", pair.Key)})
		require.NoError(t, err)
		n, err := instance.Open(config.Options{Dir: "data", ID: name, Listen: "127.0.0.1:0", Seeds: seeds,
			Rejoin: seeds != nil,
			TLS:    identity, FS: disk.New(1), Logger: slog.New(slog.DiscardHandler),
			ElectionTimeout: 225 * time.Millisecond})
		require.NoError(t, err)
		t.Cleanup(func() { n.Close() })
		_, err = n.OpenGroup(clustertest.StoreGroup())
		require.NoError(t, err)
		n.StartJoin()
		return n
	}
	first := start("n1", "n1")
	lost := start("n2", "n2", first.Addr())
	add := raft.MemberChange{Kind: raft.AddLearner, ID: "n2", Address: lost.Addr()}
	_, err = first.Group("kv").ChangeMembers(clustertest.Context(t), []raft.MemberChange{add}, nil)
	require.NoError(t, err)
	require.NoError(t, lost.Close())

	impostor, n2 := start("n2", "n3", first.Addr()), start("n2", "n2", first.Addr())
	require.NoError(t, n2.WaitJoined(clustertest.Context(t)))
	require.Equal(t, []raft.NodeID{n2.ID()}, first.Group("kv").Members().Configuration.Learners())
	require.Eventually(t, func() bool {
		return strings.Contains(impostor.Joining().Error(), "expected a certificate for the node n2")
	}, time.Minute, 10*time.Millisecond)
}

func TestARejoinedLeaderOfAQuietGroupNoticesAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Running(t)
		c.Wipe("n1")
		n1 := c.Rejoin("n1")
		require.NoError(t, n1.WaitJoined(clustertest.Context(t)))
		c.RequireRunningVote()
		require.NoError(t, c.Leader("log").Transfer(clustertest.Context(t), n1.ID()))
		time.Sleep(30 * time.Second)
		require.Equal(t, raft.Leader, n1.Group("log").Role().Role)
		for _, peer := range []raft.NodeID{"n2", "n3"} {
			c.Network.Cut(peer, "n1")
			c.Network.Cut("n1", peer)
		}
		time.Sleep(3 * time.Second)
		require.NotEqual(t, raft.Leader, n1.Group("log").Role().Role)
	})
}
