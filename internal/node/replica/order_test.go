//go:build long

package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
	"github.com/ledgerkv/ledgerkv/internal/harness/interleave/atomic"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestEveryOrder(t *testing.T) {
	t.Parallel()
	interleave.Test(t,
		interleave.Case{Name: "a lease is read while it begins", Switches: 1, Try: leaseWhileElected},
		interleave.Case{Name: "the only voter is read while it begins to lead", Switches: 1, Try: readWhileAloneAgain},
		interleave.Case{Name: "somebody waits for an index while it is applied", Switches: 1, Try: waitWhileApplied},
		interleave.Case{Name: "a proposal is committed while the applier begins",
			Switches: 1, Try: proposeWhileApplied},
		interleave.Case{Name: "a machine is asked for while a snapshot replaces it",
			Switches: 1, Try: askWhileReplaced},
		interleave.Case{Name: "work comes while a loop takes what there is", Switches: 2, Try: workWhileTaken},
		interleave.Case{Name: "a proposal is given up while it is committed",
			Switches: 3, Draws: 100, Try: giveUpWhileCommitted},
		interleave.Case{Name: "a write is given up while it leaves for the leader", Switches: 2, Try: giveUpWhileSent},
		interleave.Case{Name: "the connection breaks while a write leaves for the leader",
			Switches: 2, Try: loseWhileSent},
		interleave.Case{Name: "the role changes while somebody waits for that", Switches: 2, Try: awaitWhilePublished},
		interleave.Case{Name: "another node takes over while it is asked to",
			Switches: 3, Draws: 100, Try: transferWhileObeyed},
		interleave.Case{Name: "a node answers while it is invited", Switches: 1, Try: inviteWhileMet},
		interleave.Case{Name: "a node is met while a configuration names another directory",
			Switches: 2, Try: meetWhileNamed},
		interleave.Case{Name: "somebody comes to wait while all waits end", Switches: 2, Try: waitWhileEnded},
		interleave.Case{Name: "a replica fails while it is asked", Switches: 3, Draws: 100, Try: failWhileAsked},
		interleave.Case{Name: "an image is offered while its leader is deposed", Switches: 1, Try: offerWhileDeposed},
		interleave.Case{Name: "an image for a lost state is here while another is installed",
			Switches: 1, Try: refillWhileInstalled},
		interleave.Case{Name: "the applier catches up while its owner finds it behind",
			Switches: 1, Try: throttleWhileApplied},
		interleave.Case{Name: "nobody waits for a tick", Switches: 3, Draws: 40, Try: everybodyIsWoken},
		interleave.Case{Name: "a node is closed while it is asked", Switches: 3, Draws: 40, Try: closeWhileAsked},
	)
}

// leaseWhileElected: entries that an earlier leader has acknowledged are at or below the index of a
// lease read.
func leaseWhileElected(t *testing.T, together func(...func())) {
	g := handStore()
	g.Lease = 300 * time.Millisecond
	h := newHandNode(t, 3, g)
	s := &recorder{}
	h.Links.Transport = s
	m, records := h.appended(1, 0, 1, raft.KindEmpty, raft.KindData, raft.KindData)
	h.say(m, records...)
	h.settle()
	h.campaign()
	s.sent = nil
	h.say(raft.Message{Type: raft.MsgVoteResp, From: "n2", Term: 2})
	h.settle()
	s.answer(h)
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: 2, Last: h.r.Ledger.Last()})
	group := &Group{h.r}
	together(func() {
		if index, ok := group.LeaseRead(); ok {
			require.GreaterOrEqual(t, index, raft.Index(3))
		}
	}, func() { h.raftLoops[0].loop.Turn() })
	_, leased := group.LeaseRead()
	require.True(t, leased)
}

// readWhileAloneAgain: what the only voter has acknowledged before a restart is at or below the
// index of a read without a round.
func readWhileAloneAgain(t *testing.T, together func(...func())) {
	h := newHandNode(t, 1, handStore())
	h.lead()
	h.submit("a")
	h.settle()
	acknowledged := h.r.Ledger.Last().Index
	require.NoError(t, h.Close())
	require.NoError(t, h.disk.Remove(handApplied)) // as after a crash, the commit index is unknown
	h.open(1, handStore(), false)
	for h.r.Ledger.Last().Index == acknowledged {
		h.syncer.Loop.Turn()
		h.tick()
	}
	h.syncer.Loop.Turn()
	group := &Group{h.r}
	require.Less(t, group.Committed(), acknowledged)
	together(func() {
		if index, ok := group.readAlone(); ok {
			require.GreaterOrEqual(t, index, acknowledged)
		}
	}, func() { h.raftLoops[0].loop.Turn() })
	require.True(t, h.r.lease.leadsAlone.Load())
}

// waitWhileApplied: a wait for an entry ends, however far the applier is when it begins.
func waitWhileApplied(t *testing.T, together func(...func())) {
	h := newHandNode(t, 1, handStore())
	h.lead()
	h.submit("a")
	h.turning = []*loop.Loop{h.applier.loop}
	h.settle()
	index := raft.Index(h.r.progress.applyLimit.Load())
	together(func() {
		require.NoError(t, (&Group{h.r}).WaitApplied(t.Context(), index))
	}, func() { h.applier.loop.Turn() })
}

// proposeWhileApplied: a proposal gets the machine's result, however far the applier is when the
// entry is committed.
func proposeWhileApplied(t *testing.T, together func(...func())) {
	h := newHandNode(t, 1, handStore())
	h.lead()
	h.settle()
	p := h.submit("a")
	h.applier.work.add(h.r)
	together(func() { h.applier.loop.Turn() }, func() {
		h.raftLoops[0].loop.Turn()
		h.syncer.Loop.Turn()
		h.raftLoops[0].loop.Turn()
	})
	h.settle()
	out, known, err := p.Poll()
	require.NoError(t, err)
	require.True(t, known)
	require.Equal(t, statemachine.Index(out.Index), out.Result.Data)
}

// askWhileReplaced: a reader that finds a machine closed finds another one in its place.
func askWhileReplaced(t *testing.T, together func(...func())) {
	h := newHandNode(t, 3, handStore())
	h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
	h.raftLoops[0].loop.Turn()
	for h.snapshots.loop.Turn() {
		continue
	}
	h.syncer.Loop.Turn()
	group := &Group{h.r}
	together(func() {
		if m := group.Machine().(*counter); m.closed {
			require.NotSame(t, m, group.Machine())
		}
	}, func() { h.applier.loop.Turn() }, func() { h.snapshots.loop.Turn() })
	h.settle()
	require.EqualValues(t, 40, group.Machine().(*counter).n)
}

// workWhileTaken: whatever was there when a replica was put on the list is found.
func workWhileTaken(t *testing.T, together func(...func())) {
	var work atomic.Int64
	var w *loop.Worklist[*Replica]
	found, allFound := int64(0), make(chan struct{})
	l := loop.New("applier", time.Minute, func() bool {
		if found == 2 {
			return false
		}
		taken := w.Take()
		require.LessOrEqual(t, len(taken), 1)
		for range taken {
			found += work.Swap(0)
		}
		if found == 2 {
			close(allFound)
		}
		return false
	}, nil)
	w = newWorklistFor(applierStage, l)
	r := &Replica{}
	bring := func() {
		work.Add(1)
		w.Add(r)
	}
	together(bring, bring, func() { l.Run(allFound, nil) })
}

// served adds a step to others that turns the node's loops until they have ended.
func (h *handNode) served(steps ...func()) []func() {
	var left atomic.Int64
	left.Store(int64(len(steps)))
	for i, step := range steps {
		steps[i] = func() {
			defer left.Add(-1)
			step()
		}
	}
	return append(steps, func() {
		for left.Load() > 0 {
			h.settle()
			time.Sleep(time.Millisecond)
		}
	})
}

// throttleWhileApplied: a proposal that waits for the applier is taken as soon as that has caught
// up.
func throttleWhileApplied(t *testing.T, together func(...func())) {
	g := handStore()
	g.UnappliedBytes = 1
	h := newHandNode(t, 1, g)
	h.lead()
	h.submit("a")
	h.turning = []*loop.Loop{h.applier.loop}
	h.settle()
	h.turning = nil
	p := h.submit("b")
	together(func() { h.raftLoops[0].loop.Turn() }, func() { h.applier.loop.Turn() })
	h.settle()
	_, known, err := p.Poll()
	require.NoError(t, err)
	require.True(t, known, "it waits for a tick")
}

// giveUpWhileCommitted: the next proposal gets its own outcome, and not that of one that was given
// up.
func giveUpWhileCommitted(t *testing.T, together func(...func())) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	g := &Group{h.r}
	propose := func(ctx context.Context, body string) {
		out, err := g.Append(ctx, AppendOptions{}, []byte(body))
		if ctx.Err() != nil && err != nil {
			return
		}
		require.NoError(t, err)
		rec, err := g.Record(out.Index)
		require.NoError(t, err)
		require.Equal(t, body, string(rec.Body))
	}
	ctx, cancel := context.WithCancel(t.Context())
	together(h.served(func() { propose(ctx, "a") }, cancel)...)
	together(h.served(func() { propose(t.Context(), "b") })...)
}

// giveUpWhileSent: what the caller is told was not done did not leave, and the connection's end
// changes nothing about that.
func giveUpWhileSent(t *testing.T, together func(...func())) {
	h, w, g := follows(t)
	p, err := startAppend(g, AppendOptions{Forward: true}, []byte("a"))
	require.NoError(t, err)
	undone := false
	together(func() { undone = p.GiveUp() }, func() { h.loopNamed("bulk-n3").Turn() }, func() { h.failSentCalls("n3") })
	if undone {
		require.Empty(t, w.sent)
	}
}

// breakingWire is a transport whose connections break.
type breakingWire struct {
	callWire
	broken atomic.Bool
}

func (w *breakingWire) Send(to raft.NodeID, class transport.Class, frames []transport.Frame) error {
	if w.broken.Load() {
		return transport.ErrNotConnected
	}
	return w.callWire.Send(to, class, frames)
}

// loseWhileSent: no caller waits for an answer that can no longer arrive, and a call that was sent
// is not reported as having had no effect.
func loseWhileSent(t *testing.T, together func(...func())) {
	h, _, g := follows(t)
	w := &breakingWire{}
	h.Links.Transport = w
	p, err := startAppend(g, AppendOptions{Forward: true}, []byte("a"))
	require.NoError(t, err)
	together(func() { h.loopNamed("bulk-n3").Turn() }, func() {
		w.broken.Store(true)
		h.failSentCalls("n3")
	})
	_, known, err := p.Poll()
	require.True(t, known)
	if len(w.sent) > 0 {
		require.ErrorIs(t, err, config.ErrUncertain)
	}
}

// awaitWhilePublished: no present state is missed.
func awaitWhilePublished(t *testing.T, together func(...func())) {
	r := newRoles()
	stop := make(chan struct{})
	together(func() {
		for seq := uint64(0); seq < 2; {
			s, err := r.await(t.Context(), stop, seq)
			require.NoError(t, err)
			require.Greater(t, s.Seq, seq)
			seq = s.Seq
		}
	}, func() {
		r.publish(raft.Candidate, 1, raft.None, 0, 0)
		r.publish(raft.Leader, 1, "n1", 1, 0)
	})
}

// transferWhileObeyed: Transfer sees that the target leads, however soon it does.
func transferWhileObeyed(t *testing.T, together func(...func())) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	group, term := &Group{h.r}, h.r.roles.load().Term
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	together(h.served(func() {
		require.NoError(t, group.Transfer(ctx, "n2"))
	}, func() {
		for asked := false; !asked; time.Sleep(time.Millisecond) {
			require.NoError(t, group.ask(ctx, func(d *driver) error {
				asked = d.core.Status().Transfer == "n2"
				return nil
			}))
		}
		h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n2", Term: term + 1})
	})...)
}

// inviteWhileMet: Invite sees that the node has answered.
func inviteWhileMet(t *testing.T, together func(...func())) {
	h := newHandNode(t, 3, nodetest.Log())
	hello := nodetest.Hello("n9", 9)
	hello.Class = transport.Control
	together(func() {
		directory, err := h.Invite(t.Context(), "n9", "memory:n9")
		require.NoError(t, err)
		require.Equal(t, model.UUID(hello.Directory), directory)
	}, func() {
		for !h.Roster.IsInvited("n9") {
			time.Sleep(time.Millisecond)
		}
		require.NoError(t, h.receiver.Admit(hello, true))
	})
}

// meetWhileNamed: of a directory and a configuration that contradict each other one sees the other.
func meetWhileNamed(t *testing.T, together func(...func())) {
	h := newHandNode(t, 3, nodetest.Log())
	c := *h.r.configuration.Load()
	c.Configuration = c.Configuration.Clone()
	c.Configuration.Members = append(c.Configuration.Members, raft.Member{ID: "n9", Directory: [16]byte{1}})
	var refused error
	together(func() {
		refused = h.receiver.Admit(nodetest.Hello("n9", 9), false)
	}, func() {
		h.r.configuration.Store(&c)
		h.r.driver.trust.checkDirectories()
	})
	if refused != nil {
		require.ErrorContains(t, refused, "choose a new id")
	}
	require.True(t, refused != nil || h.r.driver.trust.distrusted["n9"])
}

// waitWhileEnded: a caller that joins a closing queue is completed exactly once.
func waitWhileEnded(t *testing.T, together func(...func())) {
	var (
		applied     loop.Watermark
		reads       request.ReadWaiters
		writes      request.Waiters
		queue       = request.Queue{Limit: 1}
		queuedReads request.ReadQueue
		acks        request.VoterAcks
		pool        request.Pool
		parked      [3]*request.Pending
	)
	for i := range parked {
		parked[i] = pool.Get(request.KindNoEntry, nil, 0)
	}
	told := func(p *request.Pending) {
		_, err := p.Wait(t.Context())
		require.ErrorIs(t, err, config.ErrClosed)
	}
	together(func() {
		require.ErrorIs(t, reads.Await(t.Context(), &pool, 1, false, &applied), config.ErrClosed)
		writes.Add([]request.Waiter{{At: raft.EntryID{Index: 1, Term: 1}, Pending: parked[0]}})
		told(parked[0])
		if _, err := queue.Push(parked[1]); err == nil {
			told(parked[1])
		}
		if read, err := queuedReads.Join(); err == nil {
			_, err = read.Wait(t.Context())
			require.ErrorIs(t, err, config.ErrClosed)
		}
		if acks.Add(request.VoterAck{Pending: parked[2]}) {
			_, err := parked[2].Wait(t.Context())
			require.NoError(t, err)
		}
	}, func() {
		reads.Fail(config.ErrClosed)
		queuedReads.Close(config.ErrClosed)
		writes.Fail(config.ErrClosed)
		acks.Fail()
		for _, p := range queue.Close(config.ErrClosed) {
			p.Complete(model.Proposed{}, config.ErrClosed)
		}
	})
}

// failWhileAsked: every request to a stopping replica gets an answer.
func failWhileAsked(t *testing.T, together func(...func())) {
	h := newHandNode(t, 1, handStore())
	h.lead()
	g, broken := &Group{h.r}, errors.New("broken")
	told := func(err error) {
		require.True(t, err == nil || errors.Is(err, broken) || errors.As(err, new(*raft.NotLeaderError)), "%v", err)
	}
	together(h.served(func() {
		_, err := g.Append(t.Context(), AppendOptions{}, []byte("a"))
		told(err)
		_, err = g.Read(t.Context())
		told(err)
		require.ErrorIs(t, g.WaitApplied(t.Context(), 1000), broken)
	}, func() { h.r.fail(broken) })...)
}

// offerWhileDeposed: nothing is on its way from a node that leads no more.
func offerWhileDeposed(t *testing.T, together func(...func())) {
	h := newHandNode(t, 3, eager())
	h.lead()
	h.submit("a")
	h.settle()
	h.acked()
	h.settle()
	term := h.r.roles.load().Term
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: term + 1})
	together(func() { h.raftLoops[0].loop.Turn() }, func() {
		h.snapshots.offer(h.r, "n2", term)
		h.snapshots.loop.Turn()
	})
	h.settle()
	require.Empty(t, h.snapshots.sentSnapshots)
	require.Zero(t, h.r.snapshots.sending.Load())
}

// refillWhileInstalled: the machine of an installed snapshot is left alone, even though the
// previous one had lost its state.
func refillWhileInstalled(t *testing.T, together func(...func())) {
	h := newLostState(t, handStore())
	h.settle()
	meta := h.offered(make([]byte, fillBytes))
	h.rot()
	require.True(t, h.snapshots.restoreLostState(h.r, meta))
	installed := h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
	h.raftLoops[0].loop.Turn()
	for h.snapshots.loop.Turn() {
		continue
	}
	h.syncer.Loop.Turn() // the new log and state are active, and the applier does not know yet
	together(func() { h.snapshots.restoreLostState(h.r, snapshot.Meta{Base: installed}) }, func() {
		h.applier.loop.Turn()
		h.raftLoops[0].loop.Turn()
	})
	h.settle()
	machine := (&Group{h.r}).Machine().(*counter)
	require.False(t, machine.closed)
	require.EqualValues(t, 40, machine.n)
}

// liveNode returns a single running node with one group. Its time is virtual, and passes only when
// all goroutines are idle.
func liveNode(t *testing.T, g config.GroupOptions) (*wholeNode, *Group) {
	n, err := openNode(config.Options{Dir: "data", ID: "n1", FS: disk.New(1), Owners: 1, Seed: 1,
		Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
	require.NoError(t, err)
	group, err := n.OpenGroup(g)
	require.NoError(t, err)
	for s := group.Role(); !s.Ready; {
		s, err = group.AwaitRole(t.Context(), s.Seq)
		require.NoError(t, err)
	}
	return n, group
}

// everybodyIsWoken: what is asked for is done at once, and not when the clock has a loop look
// again.
func everybodyIsWoken(t *testing.T, together func(...func())) {
	g := handStore()
	g.UnsyncedBytes, g.UnappliedBytes = 1, 1
	n, group := liveNode(t, g)
	began := time.Now()
	ask := func(who string) func() {
		return func() {
			for i := range 3 {
				out, err := group.Append(t.Context(), AppendOptions{}, fmt.Append(nil, who, i))
				require.NoError(t, err)
				index, err := group.Read(t.Context())
				require.NoError(t, err)
				require.GreaterOrEqual(t, index, out.Index)
			}
		}
	}
	together(ask("a"), ask("b"))
	require.Zero(t, time.Since(began))
	require.NoError(t, n.Close())
}

// closeWhileAsked: every request to a closing node gets an answer.
func closeWhileAsked(t *testing.T, together func(...func())) {
	n, group := liveNode(t, handStore())
	together(func() {
		for err := error(nil); err == nil; {
			_, err = group.Append(t.Context(), AppendOptions{}, []byte("a"))
		}
	}, func() {
		for err := error(nil); err == nil; {
			_, err = group.Read(t.Context())
		}
	}, func() {
		require.ErrorIs(t, group.WaitApplied(t.Context(), 1<<40), config.ErrClosed)
	}, func() { require.NoError(t, n.Close()) })
}
