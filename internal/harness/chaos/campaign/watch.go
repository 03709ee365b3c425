package campaign

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/process"
)

// The states into which faults put a process.
const (
	up     = "up"
	down   = "down"
	frozen = "stopped"
)

// watch monitors the cluster from outside during the faults: which nodes lead, and whether a
// process or a replica has stopped by itself.
type watch struct {
	cluster *process.Cluster
	tally   *tally
	ctx     context.Context
	cancel  context.CancelFunc
	wait    sync.WaitGroup

	mu      sync.Mutex
	leaders map[string]string
	states  map[string]string
	// isFull: the small disk is full. metFull: it has been full since its node was started.
	isFull, metFull bool
	// failedFlushes are the nodes whose flushes were made to fail since their start, so their replicas are
	// expected to stop. started is when each node was last started.
	failedFlushes map[string]bool
	started       map[string]time.Time
	// ended: the small disk's node has ended, or a replica of it has stopped, because of that.
	ended bool
}

// lookEvery is how often the status is polled, and lookTimeout the timeout of a poll.
const lookEvery, lookTimeout = 200 * time.Millisecond, time.Second

func startWatch(c *process.Cluster, t *tally) *watch {
	w := &watch{
		cluster:       c,
		tally:         t,
		leaders:       map[string]string{},
		states:        map[string]string{},
		failedFlushes: map[string]bool{},
		started:       map[string]time.Time{},
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	for _, n := range c.Nodes {
		w.states[n.ID] = up
	}
	w.wait.Add(1)
	go func() {
		defer w.wait.Done()
		ticker := time.NewTicker(lookEvery)
		defer ticker.Stop()
		for w.ctx.Err() == nil {
			w.look()
			select {
			case <-ticker.C:
			case <-w.ctx.Done():
			}
		}
	}()
	return w
}

func (w *watch) stop() {
	w.cancel()
	w.wait.Wait()
}

func (w *watch) look() {
	ctx, cancel := context.WithTimeout(w.ctx, lookTimeout)
	defer cancel()
	asked := time.Now()
	nodes, _ := w.cluster.Client.Status(ctx) // if no node answers, no leader is known
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, group := range process.Groups {
		w.leaders[group] = ""
		if n := w.cluster.LeaderIn(nodes, group); n != nil {
			w.leaders[group] = n.ID
		}
	}
	for _, n := range nodes {
		for _, g := range n.Groups {
			// A reply to a request from before the start may come from the previous process.
			if g.Role == "stopped" && w.started[n.ID].Before(asked) {
				w.gone(n.ID, fmt.Sprintf("the replica of group %s on %s has stopped: %s", g.Name, n.ID, g.Problem))
			}
		}
	}
	for _, n := range w.cluster.Nodes {
		if died, err := n.Died(); died && w.states[n.ID] == up {
			w.gone(n.ID, fmt.Sprintf("the process of %s has ended by itself: %v; its log ends with %q",
				n.ID, err, n.Tail(300)))
		}
	}
}

// gone records that a node or a replica has stopped. If a full disk may be the cause, the node is
// restarted once there is space. REQUIRES: mu.
func (w *watch) gone(node, what string) {
	if w.failedFlushes[node] {
		return
	}
	if node != smallDisk || !w.metFull {
		w.tally.violate(what)
		return
	}
	if !w.ended {
		w.ended = true
		w.tally.fault("ended by a full disk")
	}
	w.tally.note("with a full disk: %s", what)
}

// revive starts the small disk's node again if a full disk has ended it, or a replica of it, and
// there is space.
func (w *watch) revive() error {
	n := w.cluster.Node(smallDisk)
	w.mu.Lock()
	due := w.ended && !w.isFull && w.states[smallDisk] == up
	w.mu.Unlock()
	if !due {
		return nil
	}
	if err := w.kill(n); err != nil {
		return err
	}
	return w.start(n)
}

// leader is the id of a group's leader, "" when none is known.
func (w *watch) leader(group string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leaders[group]
}

func (w *watch) note(n *process.Node, state string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.states[n.ID] = state
}

func (w *watch) kill(n *process.Node) error {
	w.note(n, down)
	return n.Kill()
}

func (w *watch) start(n *process.Node) error {
	w.mu.Lock()
	if n.ID == smallDisk {
		w.metFull, w.ended = w.isFull, false
	}
	delete(w.failedFlushes, n.ID)
	w.started[n.ID] = time.Now() // earlier status requests are not about this process
	w.mu.Unlock()
	err := n.Start()
	w.note(n, up)
	return err
}

// signal sends a signal. A process that has exited by itself is detected elsewhere.
func (w *watch) signal(n *process.Node, s syscall.Signal) error {
	if err := n.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// noteFailedFlushes notes that the flushes of a node are being made to fail.
func (w *watch) noteFailedFlushes(n *process.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failedFlushes[n.ID] = true
}

// full notes that the small disk is full, or no longer.
func (w *watch) full(is bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isFull, w.metFull = is, w.metFull || is
}

// transfer requests a leadership transfer, and ignores the outcome.
func (w *watch) transfer(group, to string) {
	w.wait.Add(1)
	go func() {
		defer w.wait.Done()
		ctx, cancel := context.WithTimeout(w.ctx, 3*time.Second)
		defer cancel()
		_ = w.cluster.Client.Transfer(ctx, group, to) // under faults it may fail in any way
	}()
}

// String returns the nodes' states and the leaders.
func (w *watch) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var parts []string
	for _, n := range w.cluster.Nodes {
		text := n.ID + " " + w.states[n.ID]
		for _, group := range process.Groups {
			if w.leaders[group] == n.ID {
				text += " (" + group + ")"
			}
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, " ")
}

// awaitLeaders waits until every group has a leader.
func awaitLeaders(ctx context.Context, c *process.Cluster) error {
	return c.Await(ctx, "a leader of every group", func(nodes []client.NodeStatus) bool {
		for _, group := range process.Groups {
			if c.LeaderIn(nodes, group) == nil {
				return false
			}
		}
		return true
	})
}
