package node_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
)

// runningCluster starts three nodes with two groups and the default settings.
func runningCluster(t *testing.T) *testCluster {
	c := newTestCluster(t, 3, storeGroup(), logGroup())
	c.startAll()
	twoLeaders(t, c)
	return c
}

// wipe stops a node, if it runs, and gives it an empty disk.
func (c *testCluster) wipe(name node.NodeID) {
	if c.nodes[name] != nil {
		c.stop(name)
	}
	c.disks[name] = disk.New(1)
}

// rejoin starts a node with Rejoin.
func (c *testCluster) rejoin(name node.NodeID, change ...func(*node.Options)) *node.Node {
	opts := c.options(name)
	opts.Rejoin = true
	for _, f := range change {
		f(&opts)
	}
	n := c.startWith(opts)
	n.StartJoin()
	return n
}

// addedByHand sets the options of n4, which waits until an operator adds it.
func (c *testCluster) addedByHand(o *node.Options) {
	o.Join, o.Peers = true, append(c.peers[:3:3], node.Peer{ID: "n4", Address: "memory:n4"})
}

// requireRunningVote requires that in each group the running nodes are the only members, and vote.
func (c *testCluster) requireRunningVote() {
	c.t.Helper()
	time.Sleep(time.Second)
	var ids []node.NodeID
	for _, n := range c.nodes {
		ids = append(ids, n.ID())
	}
	slices.Sort(ids)
	for _, n := range c.nodes {
		for _, g := range n.Groups() {
			require.Equal(c.t, ids, g.Members().Configuration.Voters(), "%s on %s", g.Name(), n.ID())
			require.Empty(c.t, g.Members().Configuration.Learners())
		}
	}
}

func TestEveryNodeRejoinsWithAnEmptyDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := runningCluster(t), testContext(t)
		written, err := c.leader("log").Append(ctx, node.AppendOptions{}, []byte("kept"))
		require.NoError(t, err)
		require.NoError(t, c.changeAll("n1", nil, node.MemberChange{Kind: node.SetPriority, ID: "n2", Priority: 3}))
		for _, name := range []node.NodeID{"n2", "n1", "n3", "n2"} {
			c.wipe(name)
			n := c.rejoin(name)
			require.Error(t, n.Joining())
			require.NoError(t, n.WaitJoined(ctx))
			require.Equal(t, name.WithDirectory(n.Directory()), n.ID())
			c.requireRunningVote()
			record, err := n.Group("log").Record(written.Index)
			require.NoError(t, err)
			require.Equal(t, "kept", string(record.Body))
		}
		self, _ := c.nodes["n2"].Group("kv").Self()
		require.EqualValues(t, 3, self.Priority)

		for _, name := range []node.NodeID{"n1", "n2", "n3"} {
			c.stop(name)
		}
		require.NoError(t, c.start("n1").Joining(), "the directory has its ID, with or without the option")
		require.NoError(t, c.rejoin("n2").Joining())
		require.NoError(t, c.rejoin("n3").Joining())
		twoLeaders(t, c)
		c.requireRunningVote()
	})
}

func TestRejoinDoesNotChangeTheFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup(), logGroup())
		n1 := c.rejoin("n1")
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, n1.Joining(), "memory:n3")
		c.stop("n1")
		c.start("n2")
		for _, n := range []*node.Node{c.rejoin("n1"), c.rejoin("n3")} {
			require.NoError(t, n.WaitJoined(testContext(t)))
		}
		twoLeaders(t, c)
		c.requireVoters("n1", "n1", "n2", "n3")
		require.EqualValues(t, node.HighestFormat, c.leader("kv").Ledger().Format())
	})
}

func TestAWipedNodeThatStartsFirstRejoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runningCluster(t)
		c.stop("n1")
		c.stop("n3")
		c.wipe("n2")
		n2 := c.rejoin("n2")
		time.Sleep(tier.Pick(3*time.Second, 10*time.Second))
		require.False(t, n2.Admitted())
		c.start("n1")
		time.Sleep(tier.Pick(8*time.Second, 20*time.Second))
		require.ErrorContains(t, n2.Joining(), "waiting for a leader", "n1 must not get a majority from an empty disk")
		require.Empty(t, n2.Group("kv").Members().Configuration.Members)
		c.start("n3")
		require.NoError(t, n2.WaitJoined(testContext(t)))
		c.requireRunningVote()
	})
}

func TestANodeThatDecidesToRejoinEndsItsLinksAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runningCluster(t)
		c.wipe("n2")
		n2 := c.rejoin("n2")
		time.Sleep(time.Second)
		require.True(t, n2.Admitted())
		require.Empty(t, n2.Peers(), "they would end later, perhaps during the leader's first transfer")
	})
}

func TestARefusedNodeRejoinsOnceItHasTheOption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runningCluster(t)
		c.wipe("n2")
		n2 := c.start("n2")
		time.Sleep(time.Second)
		require.Contains(t, n2.Peers()[0].Problem, "Rejoin (--rejoin)")
		c.stop("n2")
		require.NoError(t, c.rejoin("n2").WaitJoined(testContext(t)))
		c.requireRunningVote()
	})
}

func TestANodeThatIsWipedWhileItRejoinsRejoinsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runningCluster(t)
		c.wipe("n2")
		n2 := c.rejoin("n2")
		for added := false; !added; _, added = n2.Group("kv").Self() {
			time.Sleep(time.Millisecond)
		}
		c.wipe("n2")
		require.NoError(t, c.rejoin("n2").WaitJoined(testContext(t)))
		c.requireRunningVote()
	})
}

func TestRejoinNeverReplacesALiveMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runningCluster(t)
		old := c.nodes["n2"]
		c.nodes["old"] = old
		c.disks["n2"] = disk.New(1)
		elsewhere := node.NodeID("n2").WithDirectory(node.UUID{}) // another address on the network
		twin := c.rejoin("n2", func(o *node.Options) {
			o.Transport, o.Listen = c.network.Transport(elsewhere), "memory:"+string(elsewhere)
		})
		time.Sleep(30 * time.Second)
		require.ErrorContains(t, twin.Joining(), "n2 is replaced only once it is lost")
		require.Len(t, old.Group("kv").Members().Configuration.Members, 3)

		c.stop("old")
		require.NoError(t, twin.WaitJoined(testContext(t)))
		c.requireRunningVote()
	})
}

func TestARejoinedNodeGetsNoVoteThatItLacked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := runningCluster(t), testContext(t)
		_, err := c.leader("kv").ChangeMembers(ctx, []node.MemberChange{remove("n2")}, nil)
		require.NoError(t, err)
		_, err = c.nodes["n1"].Group("log").ChangeMembers(ctx, []node.MemberChange{demote("n2")}, nil)
		require.NoError(t, err)
		c.wipe("n2")
		n2 := c.rejoin("n2")
		require.NoError(t, n2.WaitJoined(ctx))
		time.Sleep(5 * time.Second)
		require.Equal(t, "(n1 n3)", c.leader("kv").Members().Configuration.String())
		require.Equal(t, []node.NodeID{n2.ID()}, c.leader("log").Members().Configuration.Learners())

		require.NoError(t, c.changeAll("n1", nil, remove("n2")))
		c.wipe("n2")
		err = c.rejoin("n2").WaitJoined(ctx)
		require.ErrorIs(t, err, node.ErrJoinRefused, "a node that was removed needs permission")
		require.ErrorContains(t, err, "AllowJoin")
	})
}

func TestARejoiningNodeMustKnowOnlyTheFormatsOfItsGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := runningCluster(t), testContext(t)
		c.wipe("n2")
		n2 := c.rejoin("n2", func(o *node.Options) { o.Format = node.HighestFormat - 1 })
		err := n2.WaitJoined(ctx)
		require.ErrorIs(t, err, node.ErrJoinRefused)
		require.ErrorContains(t, err, `group "kv" has entry format`)

		_, err = c.nodes["n1"].Group("kv").ChangeMembers(ctx, []node.MemberChange{remove("n2")}, nil)
		require.NoError(t, err)
		time.Sleep(2 * time.Second) // until it has asked again
		require.NoError(t, n2.WaitJoined(ctx))
		require.Equal(t, []node.NodeID{"n1", n2.ID(), "n3"}, n2.Group("log").Members().Configuration.Voters())
		require.Equal(t, "(n1 n3)", c.leader("kv").Members().Configuration.String())
	})
}

func TestANodeRejoinsIfALeaderDoesNotKnowItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := runningCluster(t), testContext(t)
		_, err := c.nodes["n1"].Group("kv").ChangeMembers(ctx, []node.MemberChange{remove("n2"), remove("n3")}, nil)
		require.NoError(t, err)
		c.wipe("n4")
		require.NoError(t, c.rejoin("n4", c.addedByHand).WaitJoined(ctx))
		add := node.MemberChange{Kind: node.AddVoter, ID: "n4", Address: "memory:n4"}
		_, err = c.nodes["n1"].Group("kv").ChangeMembers(ctx, []node.MemberChange{add, demote("n1")}, nil)
		require.NoError(t, err)

		c.wipe("n2")
		n2 := c.rejoin("n2")
		require.NoError(t, n2.WaitJoined(ctx))
		require.Equal(t, []node.NodeID{"n1", n2.ID(), "n3"}, n2.Group("log").Members().Configuration.Voters())
		require.Equal(t, "(n4) learners=(n1)", c.nodes["n4"].Group("kv").Members().Configuration.String())
	})
}

func TestANodeThatLeadsItsFirstGroupFinishesRejoiningAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := runningCluster(t), testContext(t)
		c.wipe("n2")
		require.NoError(t, c.rejoin("n2").WaitJoined(ctx))
		c.groups = append(c.groups, node.GroupOptions{ID: 3, Name: "new", SegmentSize: 1 << 16})
		for _, name := range []node.NodeID{"n2", "n1", "n3"} {
			c.stop(name)
			c.start(name)
		}
		c.stop("n2")
		require.NoError(t, c.disks["n2"].LoseName("data/JOINED")) // as if it had not got that far
		n2 := c.start("n2")
		time.Sleep(2 * time.Second)
		require.NoError(t, c.leader("kv").Transfer(ctx, "n2"))
		n2.StartJoin()
		require.NoError(t, n2.WaitJoined(ctx))
		c.requireRunningVote()
	})
}

func TestARejoinedMemberIsChangedByItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := runningCluster(t), testContext(t)
		c.wipe("n2")
		n2 := c.rejoin("n2")
		require.NoError(t, n2.WaitJoined(ctx))
		time.Sleep(time.Second)
		require.NoError(t, c.leader("kv").Transfer(ctx, "n2"))
		require.Equal(t, raft.Leader, n2.Group("kv").Role().Role)

		require.NoError(t, c.changeAll("n1", nil, node.MemberChange{Kind: node.PromoteMember, ID: n2.ID()}, remove("n2")))
		c.requireRunningVote() // the replacement was made already
		require.NoError(t, c.changeAll("n1", nil, demote("n2")))
		c.requireVoters("n1", "n1", "n3")
		require.NoError(t, c.changeAll("n2", nil, remove("n2")))
		time.Sleep(time.Second)
		require.Len(t, c.leader("log").Members().Configuration.Members, 2)
	})
}

func TestTheFirstNodeRejoinsInsteadOfStartingASecondCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newTestCluster(t, 3, storeGroup(), logGroup()), testContext(t)
		same := func(o *node.Options) {
			o.Peers, o.Seeds, o.AllowJoin = c.peers[:1], []string{"memory:n1", "memory:n2", "memory:n3"}, true
		}
		for _, n := range []*node.Node{c.rejoin("n1", same), c.rejoin("n2", same), c.rejoin("n3", same)} {
			require.NoError(t, n.WaitJoined(ctx))
		}
		time.Sleep(time.Second)
		c.requireVoters("n1", "n1", "n2", "n3")

		c.stop("n2")
		c.stop("n3")
		c.wipe("n1")
		n1 := c.rejoin("n1", same)
		time.Sleep(10 * time.Second)
		require.False(t, n1.Admitted())
		require.Zero(t, n1.Group("kv").Role().Term)
		c.rejoin("n2", same)
		c.rejoin("n3", same)
		require.NoError(t, n1.WaitJoined(ctx))
		c.requireRunningVote()

		c.wipe("n3") // which had joined through the seeds
		require.NoError(t, c.rejoin("n3", same).WaitJoined(ctx))
		c.requireRunningVote()
	})
}

func TestARejoinedNodeTakesItsPlaceInANewGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := runningCluster(t), testContext(t)
		c.wipe("n2")
		require.NoError(t, c.rejoin("n2").WaitJoined(ctx))
		_, err := c.nodes["n1"].Group("log").ChangeMembers(ctx, []node.MemberChange{demote("n2")}, nil)
		require.NoError(t, err)
		c.groups = append(c.groups, node.GroupOptions{ID: 3, Name: "new", SegmentSize: 1 << 16})
		for _, name := range []node.NodeID{"n2", "n1", "n3"} {
			c.stop(name)
			c.rejoin(name)
		}
		n2 := c.nodes["n2"]
		require.NoError(t, n2.WaitJoined(ctx))
		time.Sleep(time.Second)
		require.Equal(t, []node.NodeID{"n1", n2.ID(), "n3"}, c.leader("new").Members().Configuration.Voters())
		require.Equal(t, []node.NodeID{n2.ID()}, c.leader("log").Members().Configuration.Learners())
	})
}

func TestANodeWithRejoinCanBeAddedByHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := runningCluster(t), testContext(t)
		c.wipe("n4")
		require.NoError(t, c.rejoin("n4", c.addedByHand).WaitJoined(ctx))
		add := node.MemberChange{Kind: node.AddLearner, ID: "n4", Address: "memory:n4", Promote: true}
		require.NoError(t, c.changeAll("n1", nil, add))
		c.requireRunningVote()

		c.wipe("n4")
		require.NoError(t, c.rejoin("n4", c.addedByHand).WaitJoined(ctx))
		c.requireRunningVote()
	})
}

func TestTwoWipedNodesOfThreeDoNotOutvoteTheSurvivor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runningCluster(t)
		c.stop("n1")
		c.wipe("n2")
		c.wipe("n3")
		n2, n3 := c.rejoin("n2"), c.rejoin("n3")
		time.Sleep(5 * time.Second)
		c.start("n1")
		ctx, cancel := context.WithTimeout(context.Background(), tier.Pick(8*time.Second, 30*time.Second))
		defer cancel()
		require.ErrorContains(t, n2.WaitJoined(ctx), "waiting for a leader")
		for _, n := range []*node.Node{n2, n3} {
			require.Zero(t, n.Group("kv").Synced())
		}
	})
}

// n3 is down while n2 rejoins, so only the leader's new ID can tell it where its log has to end.
func TestADamagedNodeIsRepairedByALeaderThatItHasNotMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, logGroup())
		require.NoError(t, c.changeAll("n1", nil, demote("n3")))
		require.NoError(t, c.changeAll("n1", nil, demote("n2")))
		c.stop("n3")
		c.wipe("n2")
		require.NoError(t, c.rejoin("n2").WaitJoined(testContext(t)))
		require.NoError(t, c.changeAll("n1", nil, node.MemberChange{Kind: node.PromoteMember, ID: "n2"}))
		require.NoError(t, c.leader("log").Transfer(testContext(t), "n2"))
		require.NoError(t, c.disks["n3"].LoseName(segmentName(3)))
		require.ErrorAs(t, c.begin("n3"), new(*node.RepairingError))
		c.finish("n3")
		c.caughtUp("log")
	})
}

// The rolled-back node waits for every voter. The others replace the wiped one, which ends that wait.
func TestARollbackAndALostDiskAreRepairedIfAMajorityIsIntact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 5, logGroup())
		c.startAll()
		c.propose("log", "first")
		c.caughtUp("log")
		copied := c.coldCopy("n2")
		c.wipe("n3")
		c.stop("n2")
		c.disks["n2"] = copied
		n2 := c.start("n2")
		time.Sleep(time.Second)
		require.ErrorContains(t, n2.Group("log").Recovering(), "it waits for n3;")
		require.ErrorContains(t, n2.Group("log").Recovering(), "The majority is lost")
		require.NoError(t, c.rejoin("n3").WaitJoined(testContext(t)))
		c.requireRunningVote()
		require.NoError(t, n2.Group("log").Recovering())
	})
}

// Both nodes list each other as initial members, so they are connected before either has met the cluster.
func TestTwoNodesRejoinARecoveredClusterTogether(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.wipe("n2")
		c.wipe("n3")
		nodes := []*node.Node{c.rejoin("n2"), c.rejoin("n3")}
		time.Sleep(time.Second)
		n1 := c.recoverAndStart()
		for _, n := range nodes {
			require.NoError(t, n.WaitJoined(testContext(t)))
			require.Equal(t, n1.Timeline(), n.Timeline())
		}
	})
}

func TestRejoinOptionsAreChecked(t *testing.T) {
	seeds := []string{"host-a:7412"}
	for problem, opts := range map[string]node.Options{
		"needs other nodes to ask": {},
		"at most 55":               {ID: node.NodeID(strings.Repeat("n", 56)), Seeds: seeds},
		`expected the name "n2"`:   {ID: "n2~0123abcd", Seeds: seeds},
		"transport.Reconnector":    {Seeds: seeds, Transport: struct{ transport.Transport }{}},
	} {
		opts.Dir, opts.Listen, opts.Rejoin = "data", "host-b:7412", true
		require.ErrorContains(t, opts.Validate(), problem)
	}
}

// The test is not parallel, because its TLS handshakes have deadlines in real time.
func TestANodeRejoinsWithItsOldCertificate(t *testing.T) {
	authority, ca, err := secure.NewAuthority("ledgerkv", 2*time.Hour)
	require.NoError(t, err)
	start := func(name node.NodeID, certified string, seeds ...string) *node.Node {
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
		n, err := node.Open(node.Options{Dir: "data", ID: name, Listen: "127.0.0.1:0", Seeds: seeds, Rejoin: seeds != nil,
			TLS: identity, FS: disk.New(1), Logger: slog.New(slog.DiscardHandler), ElectionTimeout: 225 * time.Millisecond})
		require.NoError(t, err)
		t.Cleanup(func() { n.Close() })
		_, err = n.OpenGroup(storeGroup())
		require.NoError(t, err)
		n.StartJoin()
		return n
	}
	first := start("n1", "n1")
	lost := start("n2", "n2", first.Addr())
	add := node.MemberChange{Kind: node.AddLearner, ID: "n2", Address: lost.Addr()}
	_, err = first.Group("kv").ChangeMembers(testContext(t), []node.MemberChange{add}, nil)
	require.NoError(t, err)
	require.NoError(t, lost.Close())

	impostor, n2 := start("n2", "n3", first.Addr()), start("n2", "n2", first.Addr())
	require.NoError(t, n2.WaitJoined(testContext(t)))
	require.Equal(t, []node.NodeID{n2.ID()}, first.Group("kv").Members().Configuration.Learners())
	require.Eventually(t, func() bool {
		return strings.Contains(impostor.Joining().Error(), "expected a certificate for the node n2")
	}, time.Minute, 10*time.Millisecond)
}

func TestARejoinedLeaderOfAQuietGroupNoticesAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runningCluster(t)
		c.wipe("n1")
		n1 := c.rejoin("n1")
		require.NoError(t, n1.WaitJoined(testContext(t)))
		c.requireRunningVote()
		require.NoError(t, c.leader("log").Transfer(testContext(t), n1.ID()))
		time.Sleep(30 * time.Second)
		require.Equal(t, raft.Leader, n1.Group("log").Role().Role)
		for _, peer := range []node.NodeID{"n2", "n3"} {
			c.network.Cut(peer, "n1")
			c.network.Cut("n1", peer)
		}
		time.Sleep(3 * time.Second)
		require.NotEqual(t, raft.Leader, n1.Group("log").Role().Role)
	})
}
