package campaign

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/process"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/proxy"
)

// fault is an active fault.
type fault struct {
	kind string
	// text describes the fault and its target.
	text string
	// ends is when the fault ends, on the run's clock, and undo ends it.
	ends time.Duration
	undo func() error
}

// faults draws, starts and ends faults. It is not safe for concurrent use.
type faults struct {
	rng     *rand.Rand
	cluster *process.Cluster
	network *proxy.Network
	watch   *watch
	tally   *tally
	now     func() time.Duration
	// eventLog receives a line when a fault starts and when it ends.
	eventLog io.Writer
	active   []*fault
	strikes  []strike
	// begun is when each fault began.
	begun []time.Duration
	// down and frozen are the nodes that were killed or stopped. cuts counts the active cuts of
	// each link.
	down, frozen map[string]bool
	cuts         map[[2]string]int
	// noInjection: system calls can't be made to fail here.
	noInjection bool

	// The current storm: which entries of the menu it uses, how many faults it has at one time, and
	// the mean time between two.
	allowed   []int
	maxActive int
	meanPause time.Duration
}

const (
	mostActive            = 4
	leastPause, mostPause = 400 * time.Millisecond, 2500 * time.Millisecond
)

// newStorm draws the settings of the next storm. A storm with few kinds of faults explores their
// consequences more deeply than one with all kinds.
func (f *faults) newStorm() string {
	f.maxActive = 1 + f.rng.IntN(mostActive)
	f.meanPause = leastPause + time.Duration(f.rng.Int64N(int64(mostPause-leastPause)))
	f.allowed = nil
	var kinds []string
	for len(f.allowed) == 0 {
		for i, m := range menu {
			if f.rng.IntN(2) == 0 {
				f.allowed = append(f.allowed, i)
				kinds = append(kinds, m.kind)
			}
		}
	}
	return fmt.Sprintf("up to %d at a time, each %v or so: %s",
		f.maxActive, f.meanPause.Round(time.Millisecond), strings.Join(kinds, ", "))
}

func (f *faults) logf(format string, args ...any) {
	// A write error is reported when the file is closed.
	fmt.Fprintf(f.eventLog, "%v %s\n", f.now(), fmt.Sprintf(format, args...))
}

// draw starts a fault, if the storm has one that is possible at the moment.
func (f *faults) draw() error {
	total := 0
	for _, i := range f.allowed {
		total += menu[i].weight
	}
	for range 2 * len(menu) {
		draw, at := f.rng.IntN(total), 0
		for draw >= menu[f.allowed[at]].weight {
			draw -= menu[f.allowed[at]].weight
			at++
		}
		choice, now := menu[f.allowed[at]], f.now()
		begun, err := choice.begin(f)
		if err != nil {
			return fmt.Errorf("%s: %w", choice.kind, err)
		}
		if begun != nil {
			begun.kind = choice.kind
			f.begun = append(f.begun, now)
			f.active = append(f.active, begun)
			f.tally.fault(begun.kind)
			f.logf("%s, for %v", begun.text, (begun.ends - now).Round(time.Millisecond))
			return nil
		}
	}
	return nil
}

// endDue ends the faults that are due, or all of them if all is set.
func (f *faults) endDue(all bool) error {
	kept := f.active[:0]
	for _, x := range f.active {
		if !all && x.ends > f.now() {
			kept = append(kept, x)
			continue
		}
		if x.undo != nil {
			if err := x.undo(); err != nil {
				return fmt.Errorf("mending %s: %w", x.text, err)
			}
			f.logf("over: %s", x.text)
		}
	}
	f.active = kept
	return nil
}

// lasting returns a fault that lasts between least and most.
func (f *faults) lasting(least, most time.Duration, undo func() error, format string, args ...any) *fault {
	d := least + time.Duration(f.rng.Int64N(int64(most-least)+1))
	return &fault{text: fmt.Sprintf(format, args...), ends: f.now() + d, undo: undo}
}

// victim draws a node: two times out of three a leader, if one is known. It returns nil if the node
// is not running.
func (f *faults) victim() *process.Node {
	n := f.cluster.Nodes[f.rng.IntN(len(f.cluster.Nodes))]
	group := process.Groups[f.rng.IntN(len(process.Groups))]
	if f.rng.IntN(3) > 0 {
		if id := f.watch.leader(group); id != "" {
			n = f.cluster.Node(id)
		}
	}
	if f.down[n.ID] || f.frozen[n.ID] {
		return nil
	}
	return n
}

// noteLeaderFault records that a fault hits a node, if that node leads a group.
func (f *faults) noteLeaderFault(n *process.Node, kind string) {
	for _, group := range process.Groups {
		if f.watch.leader(group) == n.ID {
			f.strikes = append(f.strikes, strike{at: f.now(), group: group, kind: kind, alone: len(f.active) == 0})
		}
	}
}

// others returns all nodes except n.
func (f *faults) others(n *process.Node) (others []*process.Node) {
	for _, o := range f.cluster.Nodes {
		if o != n {
			others = append(others, o)
		}
	}
	return others
}
