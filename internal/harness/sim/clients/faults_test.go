package clients

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// fault begins a fault. It returns a description, and the function that ends the fault, if any.
type fault func(r *run) (description string, end func())

// nodeFaults take turns; clientFaults overlap with them and with each other.
var (
	nodeFaults   = []fault{crash, crash, crashAll, restart, isolate, isolate, cutOneWay, fillDisk, transfer}
	clientFaults = []fault{breakLink, loseAnswers, loseAnswers, stallLink, delayRequests, blockNode, compact}
)

// injectFaults injects faults for faultTime and ends them. It may leave one node impaired.
func (r *run) injectFaults() {
	type ending struct {
		at  time.Time
		end func()
	}
	var active []ending
	begin := func(f fault, duration time.Duration) {
		description, end := f(r)
		r.t.Logf("%v: %s for %v", time.Since(r.began), description, duration.Round(time.Millisecond))
		if end != nil {
			active = append(active, ending{time.Now().Add(duration), end})
		}
	}
	nextNodeFault, stop := time.Now().Add(time.Second), time.Now().Add(faultTime)
	for time.Now().Before(stop) && !r.t.Failed() {
		time.Sleep(between(r.random, time.Millisecond, 300*time.Millisecond))
		remaining := active[:0]
		for _, e := range active {
			if time.Now().Before(e.at) {
				remaining = append(remaining, e)
			} else {
				e.end()
			}
		}
		active = remaining
		duration := between(r.random, 10*time.Millisecond, pick(r.random, 300*time.Millisecond, 6*time.Second))
		if time.Now().After(nextNodeFault) {
			nextNodeFault = time.Now().Add(duration + between(r.random, 400*time.Millisecond, 2*time.Second))
			begin(pick(r.random, r.nodeFaults...), duration)
		} else {
			begin(pick(r.random, clientFaults...), duration)
		}
	}
	for _, e := range active {
		e.end()
	}
	description, _ := pick(r.random, r.lastingFaults...)(r)
	r.t.Logf("%v: %s until the end", time.Since(r.began), description)
}

// lastingFaults leave a healthy majority, with which all clients must make progress.
var lastingFaults = []fault{transfer, crash, isolate, cutOneWay, fillDisk, fillDisk}

// leader returns the node that claims to lead a group in the highest term, or -1. It does not wait.
func (r *run) leader(group string) int {
	leader, term := -1, node.Term(0)
	for i := range r.cluster.Size() {
		g := r.cluster.Host(i).Group(group)
		if role := g.Role(); role.Ready && role.Term > term && g.Serving() == nil {
			leader, term = i, role.Term
		}
	}
	return leader
}

// victim returns a random node, most often a leader.
func (r *run) victim() int {
	leader := r.leader(pick(r.random, "kv", "kv", "log"))
	if leader >= 0 && r.random.IntN(2) == 0 {
		return leader
	}
	return r.random.IntN(r.cluster.Size())
}

func crash(r *run) (string, func()) {
	i := r.victim()
	r.cluster.Crash(i)
	return fmt.Sprint("crash ", r.cluster.ID(i)), func() { r.cluster.Restart(i) }
}

func crashAll(r *run) (string, func()) {
	for i := range r.cluster.Size() {
		r.cluster.Crash(i)
	}
	return "crash all nodes", func() {
		for i := range r.cluster.Size() {
			r.cluster.Restart(i)
		}
	}
}

func restart(r *run) (string, func()) {
	i := r.victim()
	r.cluster.Stop(i)
	return fmt.Sprint("stop ", r.cluster.ID(i)), func() { r.cluster.Restart(i) }
}

func isolate(r *run) (string, func()) {
	i := r.victim()
	r.cluster.Isolate(i)
	return fmt.Sprint("isolate ", r.cluster.ID(i)), r.cluster.Heal
}

func cutOneWay(r *run) (string, func()) {
	from := r.victim()
	to := (from + 1 + r.random.IntN(r.cluster.Size()-1)) % r.cluster.Size()
	if r.random.IntN(2) == 0 {
		from, to = to, from
	}
	r.cluster.Cut(from, to)
	return fmt.Sprintf("stall messages from %s to %s", r.cluster.ID(from), r.cluster.ID(to)), r.cluster.Heal
}

func fillDisk(r *run) (string, func()) {
	i := r.victim()
	fill, free := r.cluster.FillDisk, r.cluster.FreeDisk
	if r.random.IntN(2) == 0 { // The logs can still use the space that they have prepared.
		fill, free = func(i int) { r.disks[i].SetCapacity(1) }, func(i int) { r.disks[i].SetCapacity(0) }
	}
	fill(i)
	return fmt.Sprint("fill the disk of ", r.cluster.ID(i)), func() { free(i) }
}

func transfer(r *run) (string, func()) {
	group := pick(r.random, "kv", "log")
	to := r.cluster.ID(r.random.IntN(r.cluster.Size()))
	r.atLeader(group, func(ctx context.Context, n *kv.Host) error {
		return n.Group(group).Transfer(ctx, to)
	})
	return fmt.Sprintf("transfer %s to %s", group, to), nil
}

// compact removes the history up to a revision that has been recorded.
func compact(r *run) (string, func()) {
	revision := r.history.revision()
	revision -= min(revision, model.Revision(pick(r.random, 0, 20, 200)))
	r.history.noteCompaction(revision)
	r.atLeader("kv", func(ctx context.Context, n *kv.Host) error {
		return n.Store("kv").Compact(ctx, revision)
	})
	return fmt.Sprint("compact to revision ", revision), nil
}

// atLeader calls do in the background on the leader of a group, if there is one. Other faults may
// make it fail.
func (r *run) atLeader(group string, do func(context.Context, *kv.Host) error) {
	if i := r.leader(group); i >= 0 {
		n := r.cluster.Host(i)
		r.actors.Go(func() {
			ctx, cancel := context.WithTimeout(r.ctx, time.Second)
			defer cancel()
			_ = do(ctx, n)
		})
	}
}

// link returns the link of a random client, and the client's number.
func (r *run) link() (*kvtest.Link, int) {
	i := r.random.IntN(len(r.links))
	return r.links[i], i
}

func breakLink(r *run) (string, func()) {
	link, i := r.link()
	link.Break()
	return fmt.Sprint("break the connections of client ", i), nil
}

// loseAnswers lets requests through, and breaks the connections before the answers arrive.
func loseAnswers(r *run) (string, func()) {
	link, i := r.link()
	link.StallAnswers()
	return fmt.Sprint("lose the answers to client ", i), link.Break
}

func stallLink(r *run) (string, func()) {
	link, i := r.link()
	link.StallAnswers()
	return fmt.Sprint("delay the answers to client ", i), link.Heal
}

// delayRequests delivers requests late, possibly after the client has repeated them.
func delayRequests(r *run) (string, func()) {
	link, i := r.link()
	link.StallRequests()
	return fmt.Sprint("delay the requests of client ", i), link.Heal
}

func blockNode(r *run) (string, func()) {
	link, i := r.link()
	n := r.victim()
	link.Block(n)
	return fmt.Sprintf("make %s unreachable for client %d", r.cluster.ID(n), i), link.Heal
}
