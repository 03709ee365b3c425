package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// change forces a membership change, as no peer would answer a check, and lets the Raft loop take it
// in.
func (h *handNode) change(changes ...raft.MemberChange) *PendingChange {
	changes[0].Force = true
	p, err := (&Group{h.r}).SubmitChange(changes, nil)
	require.NoError(h.t, err)
	h.raftLoops[0].loop.Turn()
	return p
}

// isOpen says that nothing is known of a change.
func (p *PendingChange) isOpen() bool { return len(p.done) == 0 }

// A change is over when a configuration that isn't joint is committed.
func TestAMembershipChangeIsAwaited(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	p := h.change(raft.MemberChange{Kind: raft.DemoteMember, ID: "n3"},
		raft.MemberChange{Kind: raft.RemoveMember, ID: "n2"})
	h.settle()
	joint := (&Group{h.r}).Members().Configuration
	require.True(t, joint.Joint)
	for _, m := range joint.Members {
		known, _ := h.Roster.Directory(m.ID)
		require.Equal(t, known, model.UUID(m.Directory), "%s is named, though it leaves", m.ID)
	}
	require.True(t, p.isOpen())
	h.acked()
	entry, known, err := p.Poll()
	require.True(t, known && err == nil, "%v", err)
	require.Equal(t, []raft.NodeID{"n1"}, entry.Configuration.Voters())
	require.Equal(t, entry, (&Group{h.r}).Members())

	p = h.change(raft.MemberChange{Kind: raft.RemoveMember, ID: "n2"})
	again, known, err := p.Poll()
	require.True(t, known && err == nil)
	require.Equal(t, entry, again, "what is so already is no change")
	_, _, err = h.change(raft.MemberChange{Kind: raft.RemoveMember, ID: "n1"}).Poll()
	require.ErrorIs(t, err, raft.ErrNoVoterLeft)
}

// A change that another leader has replaced is known to be lost as soon as another entry is
// committed at its index. Until then its outcome is unknown.
func TestALostMembershipChangeIsAnswered(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	p := h.change(raft.MemberChange{Kind: raft.DemoteMember, ID: "n3"})
	m, records := h.appended(2, 1, 1, raft.KindEmpty)
	h.say(m, records...)
	h.settle()
	require.True(t, p.isOpen())
	require.Len(t, (&Group{h.r}).Members().Configuration.Voters(), 3, "it is undone")
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2, Commit: 2})
	h.settle()
	_, known, err := p.Poll()
	require.True(t, known)
	require.Equal(t, &raft.NotLeaderError{Leader: "n3"}, err)
}

// So it is when the entry that shows it lies below: nothing may follow for long.
func TestAMembershipChangeThatWasOvertakenIsAnswered(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	h.submit("a")
	h.submit("b")
	h.settle()
	p := h.change(raft.MemberChange{Kind: raft.DemoteMember, ID: "n3"})
	m, records := h.appended(2, 1, 1, raft.KindEmpty)
	h.say(m, records...)
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2, Commit: 2})
	h.settle()
	_, known, err := p.Poll()
	require.True(t, known)
	require.Equal(t, &raft.NotLeaderError{Leader: "n3"}, err)
}

// A read that waits for an entry which a removed node will never get is told to go elsewhere, also
// when the leader confirmed it in the same breath.
func TestReadsOfARemovedNodeGoElsewhere(t *testing.T) {
	for _, inOneBreath := range []bool{false, true} {
		h := newHandNode(t, 3, nodetest.Log())
		m, records := h.appended(1, 0, 1, raft.KindEmpty, raft.KindData)
		h.say(m, records...)
		h.settle()
		s := &recorder{}
		h.Links.Transport = s
		p, err := (&Group{h.r}).SubmitRead()
		require.NoError(t, err)
		h.settle()
		asked := s.sent[len(s.sent)-1]
		require.Equal(t, raft.MsgReadIndex, asked.Type)
		h.say(raft.Message{Type: raft.MsgReadIndexResp, From: "n3", Term: 1, Commit: 4, Read: asked.Read})
		if !inOneBreath {
			h.settle()
			_, known, _ := p.Poll()
			require.False(t, known)
		}
		h.say(raft.Message{Type: raft.MsgRemoved, From: "n3", Term: 1, Last: raft.EntryID{Index: 9, Term: 1}})
		h.settle()
		_, known, err := p.Poll()
		require.True(t, known)
		require.ErrorAs(t, err, new(*raft.NotLeaderError))
	}
}

// What is under way when the replica stops, or when the caller has waited long enough, may yet be.
func TestAnOpenMembershipChangeIsUncertain(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	p := h.change(raft.MemberChange{Kind: raft.DemoteMember, ID: "n3"})
	h.r.fail(errors.New("the flush has failed"))
	h.settle()
	_, _, err := p.Poll()
	require.ErrorIs(t, err, config.ErrUncertain)

	h = newHandNode(t, 3, nodetest.Log())
	h.lead()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = h.change(raft.MemberChange{Kind: raft.DemoteMember, ID: "n3"}).Wait(ended)
	require.ErrorIs(t, err, config.ErrUncertain)
	require.ErrorIs(t, err, context.Canceled)
}

// checked asks for a membership change that the leader has to check.
func (h *handNode) checked(changes ...raft.MemberChange) *PendingChange {
	p, err := (&Group{h.r}).SubmitChange(changes, nil)
	require.NoError(h.t, err)
	clear(changes) // the caller may reuse its slice
	h.settle()
	return p
}

// A change that ends while it is being checked was never appended, so its outcome is certain.
func TestAnInterruptedCheckHasDoneNothing(t *testing.T) {
	stopped := errors.New("the flush has failed")
	for want, interrupt := range map[error]func(*handNode){
		stopped: func(h *handNode) { h.r.fail(stopped) },
		config.ErrNotLeader: func(h *handNode) {
			h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2})
		},
		raft.ErrConfigurationPending: func(*handNode) {},
	} {
		h := newHandNode(t, 3, nodetest.Log())
		h.lead()
		p := h.checked(raft.MemberChange{Kind: raft.DemoteMember, ID: "n3"})
		require.True(t, p.isOpen())
		if want == raft.ErrConfigurationPending { // one check at a time: it is the second change that ends
			p = h.checked(raft.MemberChange{Kind: raft.RemoveMember, ID: "n2"})
		}
		interrupt(h)
		h.settle()
		_, _, err := p.Poll()
		require.ErrorIs(t, err, want)
		require.NotErrorIs(t, err, config.ErrUncertain)
		require.Len(t, (&Group{h.r}).Members().Configuration.Voters(), 3)
	}
}

// A node that was removed while its proposals wait receives nothing more, so they end as uncertain.
func TestProposalsOfARemovedNodeAreUncertain(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	p := h.submit("x")
	h.settle()
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2})
	h.settle()
	_, known, _ := p.Poll()
	require.False(t, known, "another leader may still commit it")
	h.say(raft.Message{Type: raft.MsgRemoved, From: "n3", Term: 2, Last: raft.EntryID{Index: 9, Term: 2}})
	h.settle()
	_, known, err := p.Poll()
	require.True(t, known)
	require.ErrorIs(t, err, config.ErrUncertain)
}

// What comes in the name of a member from another directory than the configuration names is not
// taken for the member's.
func TestAnotherDirectoryIsNotBelieved(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	v := h.receiver
	require.NoError(t, v.Admit(nodetest.Hello("n4", 4), false),
		"a node that may know more than this one")
	h.lead()
	p := h.change(raft.MemberChange{Kind: raft.AddLearner, ID: "n4", Directory: [16]byte{5}})
	_, known, err := p.Poll()
	var refused *raft.ChangeError
	require.True(t, known)
	require.ErrorAs(t, err, &refused)
	require.Zero(t, refused.Position)
	require.Contains(t, refused.Reason, "choose a new id")

	// Another leader, which has not met it, adds it with the other directory.
	config := (&Group{h.r}).Members().Configuration.Clone()
	config.Members = append(config.Members, raft.Member{ID: "n4", Voter: true, Directory: [16]byte{5}})
	h.r.configuration.Store(&raft.ConfigurationEntry{Configuration: config})
	h.r.driver.trust.checkDirectories()
	require.False(t, h.r.driver.trust.isTrusted(&raft.Message{From: "n4"}))
	require.True(t, h.r.driver.trust.isTrusted(&raft.Message{From: "n2"}))
	require.ErrorContains(t, v.Admit(nodetest.Hello("n4", 4), false), "choose a new id")
	require.ErrorContains(t, v.Admit(nodetest.Hello("n4", 5), false), "choose a new id")
}

// A node that wrongly considers itself an initial member of the cluster is refused, whatever its name.
func TestANewcomerIsRefused(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	admitNewcomer := func(id raft.NodeID, directory byte) error {
		hello := nodetest.Hello(id, directory)
		hello.Newcomer = true
		return h.receiver.Admit(hello, false)
	}
	require.ErrorContains(t, admitNewcomer("n9", 9), "Join (--join)")
	require.ErrorContains(t, admitNewcomer("n2", 9), "choose a new id")

	h.Opts.Peers = h.Opts.Peers[:1] // a node not started since claims to be new, and is known by the configuration
	require.NoError(t, admitNewcomer("n2", 2))
}

// TestRefusalsDontFillTheLog: a caller may use a different name each time. The hook counts all
// refusals.
func TestRefusalsDontFillTheLog(t *testing.T) {
	var log bytes.Buffer
	refused := 0
	wire := &nodetest.Transport{}
	n, err := openNode(config.Options{Dir: "data", Transport: wire, FS: disk.New(1), Manual: true,
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
		Hooks:  model.Hooks{Refused: func(raft.NodeID, string) { refused++ }}})
	require.NoError(t, err)
	for i := range 1000 {
		wire.Handler.Refused(raft.NodeID(fmt.Sprintf("x%d", i)), "it belongs elsewhere")
	}
	require.NoError(t, n.Close())
	require.Equal(t, 1000, refused)
	require.Equal(t, 100, strings.Count(log.String(), "it belongs elsewhere"))
}

// A node learns that it is its group's only voter when the group is open. Until then it admits no
// node that may belong to another cluster.
func TestAStrangerWaitsUntilTheGroupsAreOpen(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	require.NoError(t, h.Close())
	wire := &nodetest.Transport{}
	opts := nodetest.Options(3, h.disk, h.clock, wire) // as if the group had been theirs once
	n, err := openNode(opts)
	require.NoError(t, err)
	defer n.Close()
	stranger := nodetest.Hello("n9", 9)
	require.ErrorContains(t, wire.Handler.Admit(stranger, false), "opening its groups")
	n.Opts.Peers = opts.Peers[:1]
	_, err = n.OpenGroup(nodetest.Log())
	require.NoError(t, err)
	require.ErrorContains(t, wire.Handler.Admit(stranger, false), "cluster of its own")
}

// Whether a node is there, and what it knows, is what our control link to it says. The end of a
// connection that it opened may be noticed late.
func TestWhoComesBackIsThere(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	v, hello := h.receiver, nodetest.Hello("n4", 4)
	hello.Class = transport.Control
	hello.Format.Max = 1
	check := func(there bool, format uint32) {
		t.Helper()
		_, met := h.Links.Met("n4")
		require.Equal(t, there, met)
		require.Equal(t, format, h.Links.AnnouncedFormat("n4"))
	}
	require.NoError(t, v.Admit(hello, false))
	check(false, 0)
	require.NoError(t, v.Admit(hello, true))
	check(true, 1)
	v.Disconnected("n4", transport.Control, true, io.EOF)
	check(false, 0)
	hello.Format.Max = 2
	require.NoError(t, v.Admit(hello, false))
	check(false, 0)
	require.NoError(t, v.Admit(hello, true))
	check(true, 2)
	v.Disconnected("n4", transport.Control, false, io.EOF)
	v.Disconnected("n4", transport.Bulk, true, io.EOF)
	check(true, 2)
}

// Until the members are changed for the first time a node is where the options say, and from then
// on where the configuration does.
func TestWhereAMemberIsReached(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	require.Equal(t, "memory:n2", h.AddressOf(raft.Member{ID: "n2", Address: "elsewhere"}))
	require.Equal(t, "elsewhere", h.AddressOf(raft.Member{ID: "n2", Address: "elsewhere", Directory: [16]byte{2}}))
	require.Equal(t, "elsewhere", h.AddressOf(raft.Member{ID: "n4", Address: "elsewhere"}))
}

// The first change keeps the nodes where they are, though the cluster began elsewhere.
func TestTheFirstChangeSaysWhereTheNodesAre(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	h.Opts.Peers[1].Address = "moved"
	h.change(raft.MemberChange{Kind: raft.DemoteMember, ID: "n3"})
	m, _ := (&Group{h.r}).Members().Configuration.Member("n2")
	require.Equal(t, "moved", m.Address)
}

// dialRecorder is a transport that keeps the addresses which it is to dial.
type dialRecorder struct {
	nodetest.Transport
	addresses map[raft.NodeID][]string
}

func (d *dialRecorder) SetPeers(addresses map[raft.NodeID][]string) { d.addresses = addresses }

// A configuration may be out of date if a node was down, and the options if the members were
// changed. The address that a member last announced is tried, too.
func TestAMemberIsLookedForWhereverItMayBe(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	config := (&Group{h.r}).Members().Configuration.Clone()
	config.Members[1].Address, config.Members[1].Directory = "before", [16]byte{2}
	h.r.configuration.Store(&raft.ConfigurationEntry{Configuration: config})
	dialer := &dialRecorder{}
	h.Links.Transport = dialer
	h.loopNamed("peers").Turn()
	require.Equal(t, []string{"before", "memory:n2"}, dialer.addresses["n2"])
	woken := h.Woken.Load()
	hello := nodetest.Hello("n2", 2)
	hello.Address = "now"
	require.NoError(t, h.receiver.Admit(hello, false))
	require.Equal(t, woken+1, h.Woken.Load(), "the loop of the peers is to look again")
	h.loopNamed("peers").Turn()
	require.Equal(t, []string{"before", "memory:n2", "now"}, dialer.addresses["n2"])
}

// What a peer has said last counts, also when it says nothing any more.
func TestAPeerSaysWhereClientsReachIt(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	require.Empty(t, h.ClientOf("n2"))
	hello := nodetest.Hello("n2", 2)
	for _, hello.Client = range []string{"before", "now", ""} {
		require.NoError(t, h.receiver.Admit(hello, false))
		require.Equal(t, hello.Client, h.ClientOf("n2"))
	}
}
