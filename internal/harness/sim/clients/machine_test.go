package clients

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
)

const (
	sequencerID    = 9
	sequencerGroup = "sequencer"
)

// sequencer is a user's state machine that numbers its entries. Its snapshots are gob-encoded maps,
// so they differ between replicas.
type sequencer struct {
	Numbers map[string]int
	run     *run
}

// sequence is what all sequencers of a run must agree on.
type sequence struct {
	mu sync.Mutex
	// entries[n] is the entry that was first numbered n+1.
	entries []numbered
	// seen is the highest number that a caller has seen, and seenOn the same for each node.
	seen   int
	seenOn [3]int
}

type numbered struct {
	id    string
	index kv.Index
	time  int64
}

func (s *sequencer) Apply(e fsm.Entry) ([]byte, error) {
	entry, n := numbered{idOf(string(e.Body)), e.Index, e.Time.UnixNano()}, len(s.Numbers)+1
	if entry.id == "invalid" {
		return nil, fsm.ErrRejected
	}
	if earlier, ok := s.Numbers[entry.id]; ok {
		s.run.failf("a machine applied %v, which it had numbered %d before", entry, earlier)
	}
	s.Numbers[entry.id] = n
	if first := s.run.sequence.agree(n, entry); first != entry {
		s.run.failf("a machine numbered %v %d, and another one %v", entry, n, first)
	}
	return strconv.AppendInt(nil, int64(n), 10), nil
}

// Snapshot takes a while, so that faults and new entries meet it.
func (s *sequencer) Snapshot(w io.Writer) error {
	time.Sleep(time.Duration(len(s.Numbers)%4) * 150 * time.Millisecond)
	return gob.NewEncoder(w).Encode(s.Numbers)
}

func (s *sequencer) Restore(r io.Reader) error {
	s.run.reached.add("machine restored")
	return gob.NewDecoder(r).Decode(&s.Numbers)
}

// frozenSequencer keeps applying entries during a snapshot.
type frozenSequencer struct{ *sequencer }

func (s frozenSequencer) Freeze() func(io.Writer) error {
	return (&sequencer{Numbers: maps.Clone(s.Numbers)}).Snapshot
}

// counted is either kind of sequencer.
type counted interface {
	fsm.Machine
	count() int
}

func (s *sequencer) count() int { return len(s.Numbers) }

// sequencerOptions returns the group of node i. One node of each run has the frozen kind.
func (r *run) sequencerOptions(i int) kv.GroupOptions {
	group := kv.MachineGroup(sequencerID, sequencerGroup, fsm.Factory(func() counted {
		s := &sequencer{Numbers: map[string]int{}, run: r}
		if uint64(i) == r.seed%3 {
			return frozenSequencer{s}
		}
		return s
	}))
	group.SegmentSize, group.ImageEveryBytes, group.KeepBytes = 1<<16, 1<<16, 1
	return group
}

// agree records the nth entry unless it is known, and returns what is recorded.
func (s *sequence) agree(n int, entry numbered) numbered {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n > len(s.entries) {
		s.entries = append(s.entries, entry)
	}
	return s.entries[min(n, len(s.entries))-1]
}

// see records that a caller on a node has seen the number n, which a linearizable call makes binding
// for all nodes. It returns the highest numbers that were seen so.
func (s *sequence) see(node, n int, linearizable bool) (anywhere, here int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seenOn[node] = max(s.seenOn[node], n); linearizable {
		s.seen = max(s.seen, n)
	}
	return s.seen, s.seenOn[node]
}

// startEmbedded is start for a step that uses the hosts directly, so that no fault goes to its client.
func (r *run) startEmbedded(name string, step func(*actor)) {
	r.start(name, step)
	r.links = r.links[:len(r.links)-1]
}

// embeddedContext is callContext with a deadline in any case: a node may be impaired until the end.
func (a *actor) embeddedContext() (context.Context, context.CancelFunc) {
	ctx, cancel := a.callContext()
	ctx, cancelLimit := context.WithTimeout(ctx, time.Second)
	return ctx, func() {
		cancelLimit()
		cancel()
	}
}

func (r *run) startMachines() {
	proposals := &writes{run: r}
	for i := range 2 {
		r.startEmbedded(fmt.Sprint("proposer ", i), func(a *actor) { a.onSequencer(proposals, (*actor).propose) })
		r.startEmbedded(fmt.Sprint("machine reader ", i), func(a *actor) { a.onSequencer(nil, (*actor).readMachine) })
	}
	r.atEnd(func() {
		r.sequence.mu.Lock()
		defer r.sequence.mu.Unlock()
		found := map[string][]uint64{}
		for i, e := range r.sequence.entries {
			found[e.id] = append(found[e.id], uint64(i+1))
		}
		proposals.check(found)
	})
}

// machineCall is a call on the sequencer of a node.
type machineCall struct {
	ctx       context.Context
	node      int
	replica   *fsm.Replica[counted]
	proposals *writes
}

// onSequencer makes a call on a random node.
func (a *actor) onSequencer(proposals *writes, call func(*actor, machineCall)) {
	node := a.random.IntN(a.cluster.Size())
	replica, err := fsm.Attach[counted](a.cluster.Host(node).Group(sequencerGroup))
	if err != nil {
		a.failf("%s: %v", a.name, err)
		return
	}
	ctx, cancel := a.embeddedContext()
	defer cancel()
	call(a, machineCall{ctx, node, replica, proposals})
}

func (a *actor) propose(c machineCall) {
	if a.random.IntN(10) == 0 {
		if _, err := c.replica.Propose(c.ctx, []byte("invalid")); err == nil {
			a.failf("%s: a proposal that the machine rejects succeeded", a.name)
		} else if errors.Is(err, fsm.ErrRejected) {
			a.reached.add("proposal rejected")
		}
		return
	}
	id, body := c.proposals.newValue(a, 12000)
	forwarded := !a.cluster.Host(c.node).Group(sequencerGroup).Role().Ready
	result, err := c.replica.Propose(c.ctx, body)
	n, _ := strconv.Atoi(string(result))
	c.proposals.add(a, id, uint64(n), err)
	if err != nil {
		return
	}
	if n == 0 {
		a.failf("%s: proposal %s returned the result %q", a.name, id, result)
	}
	if a.sequence.see(c.node, n, true); forwarded {
		a.reached.add("proposal forwarded")
	}
	a.readMachine(c)
}

// readMachine checks that a read sees all it has to, and that no entry is applied during it.
func (a *actor) readMachine(c machineCall) {
	linearizable := a.random.IntN(3) > 0
	read, duration := c.replica.ReadLocal, pick(a.random, 0, 0, 30*time.Millisecond)
	anywhere, want := a.sequence.see(c.node, 0, false)
	if linearizable {
		read, want = c.replica.Read, max(want, anywhere)
	}
	err := read(c.ctx, func(s counted) error {
		before := s.count()
		if time.Sleep(duration); before < want || s.count() != before {
			a.failf("%s: a read (linearizable: %t) on node %d found %d and then %d entries, after %d were seen",
				a.name, linearizable, c.node, before, s.count(), want)
		}
		a.sequence.see(c.node, before, linearizable)
		return nil
	})
	if err == nil && linearizable && c.proposals == nil {
		a.progressed()
	}
}
