package monitor

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// loopStates returns nothing while the node is being opened.
func (m *Monitor) loopStates() []process.LoopState {
	if n := m.node.Load(); n != nil {
		return n.LoopStates()
	}
	return nil
}

// loopsStalled names the loops that the node's watchdog reports.
func loopsStalled(m *Monitor) string {
	if reason := m.failure.Load(); reason != nil {
		return *reason
	}
	var names []string
	for _, l := range m.loopStates() {
		if l.Stalled > 0 {
			names = append(names, fmt.Sprintf("%s for %v", l.Name, l.Stalled))
		}
	}
	if names == nil {
		return ""
	}
	return "the node has stalled in " + strings.Join(names, ", ") +
		"; /debug/pprof/goroutine?debug=2 shows where. If it does not resume, restart it"
}

// certificateEnds returns a line for each certificate or revocation list that needs attention.
func certificateEnds(m *Monitor) string { return strings.Join(m.opts.TLS.Warnings(), "\n") }

func lacksDirSync(m *Monitor) string {
	if text := m.noDirSync.Load(); text != nil {
		return *text
	}
	return ""
}

func isStopping(m *Monitor) string {
	if m.ctx.Err() == nil {
		return ""
	}
	return "the node is stopping"
}

func isDrained(m *Monitor) string {
	if n := m.node.Load(); n == nil || !n.DeclinesLeadership() {
		return ""
	}
	return "the node is drained; to end that, restart it, or run: ledgerkv undrain " +
		diagnosis.Argument(m.opts.ID.Name(), "NODE")
}

// isOpening reports the progress of the start until every group is open.
func isOpening(m *Monitor) string {
	took := m.Uptime().Round(time.Second)
	if m.node.Load() == nil {
		return fmt.Sprintf("the node is starting: its directory is being opened, after %v", took)
	}
	open, all := 0, m.replicas.all()
	for i := range all {
		if !all[i].delaysStart() {
			open++
		}
	}
	if open == len(all) {
		return ""
	}
	return fmt.Sprintf("the node is starting: %d of %d groups are open after %v", open, len(all), took)
}

func isBeingOpened(m *Monitor, g *Group) string {
	if !g.opening() {
		return ""
	}
	return m.group(g.ID).opening.Load().String()
}

func isJoining(m *Monitor) string {
	if n := m.node.Load(); n != nil {
		if err := n.Joining(); err != nil {
			return strings.TrimPrefix(err.Error(), "node: ")
		}
	}
	return ""
}

func notRecognised(m *Monitor) string {
	n := m.node.Load()
	if n == nil || n.Admitted() || n.Joining() != nil { // isJoining says what a node with Rejoin waits for
		return ""
	}
	var missing []string
	todo := "start the others"
	for _, p := range n.Peers() {
		if !p.Recognised {
			missing = append(missing, m.peerProblem(&p))
			if strings.Contains(p.Problem, "choose a new id") { // its peers know another directory of this name
				todo = fmt.Sprintf("restart it with Rejoin (--rejoin), or begin again with an empty directory and a new "+
					"id, and replace this member with it: ledgerkv member replace %s NEW=HOST:PORT",
					diagnosis.Argument(m.opts.ID, "NODE"))
			}
		}
	}
	waiting := nodeProblem(n.Cluster().Waiting)
	if missing == nil && waiting != "" {
		return waiting
	}
	text := fmt.Sprintf("the node is new, and not every initial member has recognised it yet: %s; %s",
		strings.Join(missing, "; "), todo)
	if waiting != "" {
		text += "; " + waiting
	}
	return text
}

// peerProblem explains why a peer doesn't work with this node.
func (m *Monitor) peerProblem(p *node.PeerState) string {
	switch {
	case p.Problem != "":
		return fmt.Sprintf("%s: %s", p.ID, p.Problem)
	case p.Connected:
		return fmt.Sprintf("%s accepted a connection but sends nothing: it has stalled, or can't reach this node at %s",
			p.ID, listen.Dialable(m.opts.Peer))
	}
	addresses := slices.DeleteFunc(slices.Clone(p.Addresses), listen.IsWildcard)
	if len(addresses) == 0 {
		return fmt.Sprintf("%s does not answer, and has yet to say where it is", p.ID)
	}
	return fmt.Sprintf("%s does not answer at %s", p.ID, strings.Join(addresses, " or "))
}

// repairProblem describes the repair of a group that is in progress, or returns "".
func repairProblem(m *Monitor, g *Group) string {
	if n := m.node.Load(); n != nil {
		if err := n.Repairing(g.ID); err != nil {
			return "is damaged: " + strings.TrimPrefix(err.Error(), "node: ")
		}
	}
	return ""
}

func notOpened(m *Monitor, g *Group) string {
	if g.Err == nil {
		return ""
	}
	if text := repairProblem(m, g); text != "" {
		return text
	}
	return "could not be opened: " + g.Err.Error()
}

func hasStopped(_ *Monitor, g *Group) string {
	err := g.Group.Role().Err
	if err == nil {
		return ""
	}
	var failed *node.FailedError
	if errors.As(err, &failed) {
		err = failed.Err
	}
	if errors.Is(err, node.ErrOtherCluster) { // It has its own advice.
		return "has stopped: " + nodeProblem(err)
	}
	return fmt.Sprintf("has stopped: %v; restart the node once the cause is fixed", err)
}

// withoutState skips a replica that is only catching up, which notKeepingUp reports.
func withoutState(_ *Monitor, g *Group) string {
	if err := g.Group.Serving(); err != nil && !errors.Is(err, node.ErrBehind) {
		return "serves nothing: " + err.Error()
	}
	return ""
}

// fallsBehind fails for a replica whose full disk makes it miss entries. Linearizable reads would
// wait there, and a rolling restart must stop at it rather than go on to the nodes that still write.
//
// A replica that misses nothing stays ready, even as the leader. Otherwise reads would stop when
// all disks are full, because no node would be ready. A rolling restart that frees space must also
// be able to proceed through every node.
func fallsBehind(_ *Monitor, g *Group) string {
	if _, behind := g.Group.NoSpace(); behind {
		return "can't store its leader's entries, and falls behind: " + shortage(g.Group)
	}
	return ""
}

func withoutSpace(_ *Monitor, g *Group) string {
	if full, _ := g.Group.NoSpace(); full || g.Group.Shortage() != "" {
		return "takes no writes for now: " + shortage(g.Group)
	}
	return ""
}

// shortage explains why a replica accepts no writes, and what to do.
func shortage(g *replica.Group) string {
	if lack := g.Shortage(); lack != "" {
		return lack
	}
	return "the disk is full; free some space"
}

const (
	noLeader = "knows no leader: "
	// noElection is the reason of a member, unless Monitor.explainElection finds a better one.
	noElection = "an election is under way"
)

func withoutLeader(m *Monitor, g *Group) string {
	role := g.Group.Role()
	if role.Leader != "" || m.group(g.ID).inHandover(role) {
		return ""
	}
	if g.Group.Role().Leader != "" { // The handover has ended in between.
		return ""
	}
	return noLeader + m.whyNoLeader(g.Group)
}

// whyNoLeader explains what a group without a leader lacks, as far as this node can tell.
func (m *Monitor) whyNoLeader(g *replica.Group) string {
	n, config := m.node.Load(), g.Members().Configuration
	starting := g.Starting()
	switch _, member := g.Self(); {
	case n == nil || !n.Admitted():
		return "the node can't participate until it is recognised"
	case !member && n.Joining() != nil:
		return "this node is still joining"
	case starting != nil && len(g.MismatchedPeers()) > 0:
		return mismatchText(slices.Min(g.MismatchedPeers()))
	case starting != nil && n.Lineage() != nil:
		return nodeProblem(starting)
	case len(config.Members) == 0:
		return fmt.Sprintf("no cluster has added this node yet: run ledgerkv member add %s=%s",
			diagnosis.Argument(n.ID(), "NODE"), cmp.Or(listen.Dialable(m.opts.Peer), "HOST:PORT"))
	case !member || g.Removed():
		return "this node is not one of its members: stop it, or add it"
	}
	return noElection
}

func refusesEntries(_ *Monitor, g *Group) string {
	if err := g.Group.AppendError(); err != nil {
		return fmt.Sprintf("refuses the leader's entries: %v", err)
	}
	return ""
}

func notCaughtUp(m *Monitor, g *Group) string {
	if m.CaughtUp(g.Name) {
		return ""
	}
	return "has not caught up with its leader since the start" + behind(g.Group)
}

// maxUnapplied is how many committed entries may wait to be applied while the node counts as ready.
const maxUnapplied = 10_000

func notApplied(_ *Monitor, g *Group) string {
	if g.Group.Committed() <= g.Group.Applied()+maxUnapplied {
		return ""
	}
	return "has not applied what is committed yet" + behind(g.Group)
}

// notKeepingUp covers the ways to be behind for which no earlier check has a more specific reason.
func notKeepingUp(_ *Monitor, g *Group) string {
	if err := g.Group.KeepingUp(); errors.Is(err, node.ErrBehind) {
		return "does not keep up: " + err.Error()
	}
	return ""
}

// copying returns the progress of a replica that is copying its data, or nil.
func copying(g *replica.Group) *fault.Progress {
	progress, _ := errors.AsType[*fault.Progress](g.KeepingUp())
	return progress
}

// behind describes the progress of a copy, or else how many entries are known to be committed and are not applied.
func behind(g *replica.Group) string {
	if progress := copying(g); progress != nil {
		return ": " + progress.Error()
	}
	applied, committed := g.Applied(), g.Committed()
	if committed <= applied {
		return ""
	}
	return fmt.Sprintf(": %d entries are left to be applied", committed-applied)
}

func mismatchText(peer node.NodeID) string {
	return fmt.Sprintf("%s has opened another group under this id, "+
		"by name, kind or segment size: the nodes' configurations differ", peer)
}
