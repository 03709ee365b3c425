package clusters

import (
	"fmt"
	"io"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
)

// Outcome is the result of a run.
type Outcome struct {
	// Violation is the first check that has failed, or nil.
	Violation error
	// Hash is the same for two runs of one plan.
	Hash    uint64
	Events  uint64
	Virtual time.Duration
	// Writes is the number of writes that were begun.
	Writes  int
	Reached Reached
}

// RunOptions select what is shown of a run.
type RunOptions struct {
	// Trace receives the steps and faults, and the nodes' state after a violation. Default: nothing.
	Trace io.Writer
	// Logs adds what the nodes log to Trace.
	Logs bool
}

// violation is the panic with which a failed check ends a run.
type violation struct{ error }

func violate(format string, args ...any) { panic(violation{fmt.Errorf(format, args...)}) }

// Run runs a plan. A panic of the code under test is a violation, too.
func Run(p Plan, o RunOptions) (out Outcome) {
	w := newWorld(p, o.Trace)
	if o.Logs && o.Trace != nil {
		w.logger = slog.New(slog.NewTextHandler(o.Trace, &slog.HandlerOptions{ReplaceAttr: w.withVirtualTime}))
	}
	defer func() {
		out = Outcome{Hash: w.hash, Events: w.events, Virtual: w.now, Writes: int(w.lastWrite), Reached: w.reached}
		switch r := recover().(type) {
		case nil:
		case violation:
			out.Violation = r.error
			w.traceState()
		default:
			out.Violation = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	w.play()
	return out
}

// steps has the function of each step, which reports whether the step was possible.
var steps = map[Step]func(*world) bool{
	Grow: (*world).grow, AddLearner: (*world).addLearner, Promote: (*world).promote, Demote: (*world).demote,
	Remove: (*world).remove, Replace: (*world).replace, ChangeGroup: (*world).changeGroup, Create: (*world).create,
	Declare: (*world).declare, Move: (*world).move, Drop: (*world).drop, Wipe: (*world).wipeAny,
	WipeFounder: (*world).wipeFounder, Copy: (*world).copyDisks, RollBack: (*world).rollBack,
	InviteForeign: (*world).inviteForeign, LendAddress: (*world).lendAddress, Upgrade: (*world).upgrade,
	Settle: (*world).settle, LoseAll: (*world).loseAllDisks,
}

// readSteps is the same for the steps that are not drawn.
var readSteps = map[Step]func(*world) bool{MoveBack: (*world).moveAndReturn, RestartAlone: (*world).restartAlone}

var catalogSteps = []Step{AddLearner, Promote, Demote, Remove, Create, Move, Drop}

func (w *world) play() {
	w.tracef("%+v", w.plan)
	if w.plan.Service.Voters > 0 {
		w.playDeployment()
		return
	}
	w.found()
	for _, step := range w.plan.Steps {
		if w.awaitsUpgrade && slices.Contains(catalogSteps, step) {
			continue
		}
		w.tracef("next step: %s", step)
		take, drawn := steps[step]
		if !drawn {
			take = readSteps[step]
		}
		if take(w) {
			w.reached[string(step)]++
		}
		w.sleep(w.upTo(electionTimeout))
	}
	w.sleep(w.upTo(4 * electionTimeout))
	w.pauseFaults()
	w.settle()
	w.awaitIdle()
	w.awaitAnswers()
}

func (w *world) found() {
	names := []node.NodeID{"n1", "n2", "n3"}
	if w.plan.Founding == Alone {
		names = names[:1]
	}
	w.main = w.newCluster(w.plan.Founding, names)
	w.drawOlderFounder()
	w.await("the cluster is not founded", func() error { return need(w.main.groups[0].last > 0, "no write succeeds") })
	w.upgradeFounders()
	w.reached[string(w.plan.Founding)]++
}

func (w *world) tracef(format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%8v  %s\n", w.now, fmt.Sprintf(format, args...))
	}
}

func (w *world) withVirtualTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		a.Value = slog.DurationValue(w.now)
	}
	return a
}

func (w *world) traceState() {
	if w.trace == nil || w.inNode {
		return // The node may still hold a lock.
	}
	for _, h := range filter(w.hosts, (*host).up) {
		c := h.node.Cluster()
		w.tracef("%v: cluster %.8s, nodes %v, catalog %v, unavailable: %v, waiting: %v, conflicts: %q",
			h, c.ID, c.Nodes, c.Catalog, c.Unavailable, c.Waiting, c.Conflicts)
		for _, g := range h.allReplicas() {
			w.tracef("    %s: %v in term %d, commit %d, %v, starting: %v, recovering: %v", g.Name(), g.Role().Role,
				g.Role().Term, g.Committed(), g.Members().Configuration, g.Starting(), g.Recovering())
		}
	}
}
