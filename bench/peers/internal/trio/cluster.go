package trio

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/delay"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// ErrNoLeader means that no node in this process currently leads the group. Nothing was done.
var ErrNoLeader = errors.New("trio: no node of this process leads the group at the moment")

// Cluster is the nodes of a peer's cluster, and a load.Operator and load.Processes. Lead, Lost,
// Member, Any, PIDs and GateFlushes may be called from any goroutine, the others from one.
type Cluster[M Member] struct {
	system string
	open   Open[M]
	specs  []Spec
	relays []*delay.Relay
	nodes  []node[M]
	hints  []atomic.Int32 // by group: the last known leader in this process
	past   atomic.Uint64  // flushes of nodes that were closed
}

// node is the slot for a node. It holds a member in this process, a child process, or nothing.
type node[M Member] struct {
	apart   bool // runs in its own process
	member  atomic.Pointer[M]
	process atomic.Pointer[load.Process]
	broken  atomic.Pointer[load.Fault] // the injected fault, or nil
}

// Start opens the nodes that specs describe, in the processes that the shape requires, and waits
// until every group has a leader. For load.ThreeProcesses, that must be the node in this process.
// system is the name by which a child process looks up the peer.
func Start[M Member](ctx context.Context, system string, open Open[M], specs []Spec) (*Cluster[M], error) {
	setup := specs[0].Setup
	c := &Cluster[M]{
		system: system, open: open, specs: specs, nodes: make([]node[M], len(specs)),
		hints: make([]atomic.Int32, max(setup.Groups, 1)),
	}
	for i := range c.nodes {
		c.nodes[i].apart = setup.Shape == load.ThreeProcessesRemote || (setup.Shape == load.ThreeProcesses && i > 0)
		specs[i].Listen = specs[i].Address(0)
		if setup.Delay > 0 || setup.Partitions {
			relay, err := delay.Listen(specs[i].Address(0), setup.Delay)
			if err != nil {
				return nil, errors.Join(err, c.Close())
			}
			c.relays = append(c.relays, relay)
			specs[i].Listen = relay.Target
		}
	}
	err := c.each(func(i int) error { return c.Start(ctx, i) })
	if err == nil {
		_, err = c.ask(ctx, 0, askFound, 0)
	}
	for g := 0; g < len(c.hints) && err == nil; g++ {
		err = c.elect(ctx, g, setup.Shape == load.ThreeProcesses)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("trio: starting a cluster of %s: %w", system, err), c.Close())
	}
	return c, nil
}

// each calls do for every node, concurrently.
func (c *Cluster[M]) each(do func(i int) error) error {
	errs := make([]error, len(c.nodes))
	var all sync.WaitGroup
	for i := range c.nodes {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// elect waits until a group has a leader, which must be node 0 if first is set.
func (c *Cluster[M]) elect(ctx context.Context, group int, first bool) error {
	var asked time.Time
	return c.poll(ctx, fmt.Sprintf("a leader of group %d", group), func() bool {
		leader := c.whoLeads(ctx, group)
		c.hints[group].Store(int32(leader))
		if first && leader > 0 {
			if time.Since(asked) > 2*time.Second { // allow time for one transfer before starting another
				asked = time.Now()
				_, _ = c.ask(ctx, leader, askHandOver, group) // retried if it is refused
			}
			return false
		}
		return leader >= 0
	})
}

// poll waits until holds returns true. It has to poll, because peers send no notification when they
// elect a leader or catch up.
func (c *Cluster[M]) poll(ctx context.Context, what string, holds func() bool) error {
	look := time.NewTicker(2 * time.Millisecond)
	defer look.Stop()
	for !holds() {
		select {
		case <-look.C:
		case <-ctx.Done():
			return fmt.Errorf("trio: waiting for %s: %w", what, ctx.Err())
		}
	}
	return nil
}

// ask sends a question to a node, in this process or another.
func (c *Cluster[M]) ask(ctx context.Context, i int, question string, group int) (string, error) {
	question += " " + strconv.Itoa(group)
	said := ""
	if fault := c.nodes[i].broken.Load(); fault != nil && *fault == load.Freeze {
		return "", fmt.Errorf("trio: node %d of %s is frozen", i, c.system)
	} else if m := c.nodes[i].member.Load(); m != nil {
		said = answer(ctx, *m, question)
	} else if p := c.nodes[i].process.Load(); p != nil {
		var err error
		if said, err = p.Ask(ctx, question); err != nil {
			return "", err
		}
	} else {
		return "", fmt.Errorf("trio: node %d of %s is not open", i, c.system)
	}
	return said, refusal(said)
}

func (c *Cluster[M]) leads(ctx context.Context, i, group int) bool {
	said, err := c.ask(ctx, i, askLeads, group)
	return err == nil && said == "true"
}

// whoLeads is the node that leads a group, -1 if none.
func (c *Cluster[M]) whoLeads(ctx context.Context, group int) int {
	for i := range c.nodes {
		if c.leads(ctx, i, group) {
			return i
		}
	}
	return -1
}

// Lead returns the last known leader of a group among the nodes in this process, or ErrNoLeader. A
// caller that finds that the node no longer leads should call Lost.
func (c *Cluster[M]) Lead(group int) (M, error) {
	if hint := c.hints[group].Load(); hint >= 0 {
		if m := c.nodes[hint].member.Load(); m != nil {
			return *m, nil
		}
	}
	return c.Lost(group)
}

// Lost searches the nodes in this process for the leader of a group again. It returns ErrNoLeader
// if there is none.
func (c *Cluster[M]) Lost(group int) (M, error) {
	for i := range c.nodes {
		if m := c.nodes[i].member.Load(); m != nil && (*m).Leads(group) {
			c.hints[group].Store(int32(i))
			return *m, nil
		}
	}
	var none M
	return none, ErrNoLeader
}

// Member is a node of this process, by number; false if it is not open here.
func (c *Cluster[M]) Member(i int) (M, bool) {
	if m := c.nodes[i].member.Load(); m != nil {
		return *m, true
	}
	var none M
	return none, false
}

// Any is some node that is open in this process, chosen by a number; false if none is.
func (c *Cluster[M]) Any(number int) (M, bool) {
	for i := range c.nodes {
		if m, ok := c.Member((number + i) % len(c.nodes)); ok {
			return m, true
		}
	}
	var none M
	return none, false
}

// PIDs returns the IDs of the nodes' child processes.
func (c *Cluster[M]) PIDs() []int {
	var pids []int
	for i := range c.nodes {
		if p := c.nodes[i].process.Load(); p != nil {
			pids = append(pids, p.PID())
		}
	}
	return pids
}

// GateFlushes returns the total flushes counted by the gates of all nodes. A peer that has gates
// uses it to implement load.FlushCounter.
func (c *Cluster[M]) GateFlushes() uint64 {
	sum := c.past.Load()
	for i := range c.nodes {
		said, err := c.ask(context.Background(), i, askFlushes, 0)
		if n, bad := strconv.ParseUint(said, 10, 64); err == nil && bad == nil {
			sum += n
		}
	}
	return sum
}

// Memory returns the memory that the nodes hold; see load.MemoryCounter.
func (c *Cluster[M]) Memory(ctx context.Context) (uint64, error) {
	var sum uint64
	for i := range c.nodes {
		if !c.nodes[i].apart {
			return 0, load.ErrUnsupported
		}
		said, err := c.ask(ctx, i, askMemory, 0)
		if err != nil {
			return 0, err
		}
		held, err := strconv.ParseUint(said, 10, 64)
		if err != nil {
			return 0, err
		}
		sum += held
	}
	return sum, nil
}

// Close closes the nodes one at a time and waits for them. A closing leader transfers leadership to
// another node, and would hang if that one were closing too.
func (c *Cluster[M]) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var errs []error
	for i := range c.nodes {
		errs = append(errs, c.Stop(ctx, i))
	}
	for _, r := range c.relays {
		r.Close()
	}
	c.relays = nil
	return errors.Join(errs...)
}

func (c *Cluster[M]) line(i int) (string, error) {
	text, err := json.Marshal(c.specs[i])
	return string(text), err
}
