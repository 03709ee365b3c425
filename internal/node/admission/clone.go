package admission

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A clone is a second process that runs on a copy of a node's directory. A node talks to one process
// of each peer: the one that its control link has reached. It refuses any other for as long as that
// link is up, and the refused process reports itself as a clone.

const (
	// cloneReportedAfter is how long refusals must last before they are reported. A restarted node can
	// call before its peer has noticed the end of the old connection.
	cloneReportedAfter = 2 * time.Second
	// cloneCertainAfter exceeds the time in which the transport closes a link to a dead process.
	cloneCertainAfter = 7 * time.Second
	// cloneForgottenAfter is how long a refusal counts. A refused node calls again every second.
	cloneForgottenAfter = 15 * time.Second
	// cloneReason is part of the peer protocol: it follows the node's quoted ID in a refusal.
	cloneReason = " runs twice: another process with the same directory UUID is connected"
)

var errOtherProcess = errors.New("another process of the peer has answered")

// cloneWatch tracks the refusals of second processes.
type cloneWatch struct {
	mu sync.Mutex
	// refusing has the peers whose second process this node refuses, and refusedBy those that refuse
	// this process.
	refusing, refusedBy map[raft.NodeID]refusalSpan
	// certain is set once this process knows that it is a clone, and has given up its votes.
	certain bool
}

// refusalSpan is an unbroken series of refusals.
type refusalSpan struct{ first, last raft.Monotonic }

func newCloneWatch() *cloneWatch {
	return &cloneWatch{refusing: map[raft.NodeID]refusalSpan{}, refusedBy: map[raft.NodeID]refusalSpan{}}
}

// checkProcess refuses a second process of a peer. mu is held.
func (gate *Gate) checkProcess(h transport.Hello) error {
	n := gate.node
	known, met := gate.processes[h.Node]
	if met && known != h.Process {
		if n.Roster.Get(h.Node).Answered {
			return fmt.Errorf("node %q%s to %s", h.Node, cloneReason, n.ID())
		}
		for _, class := range transport.Classes {
			n.Links.Transport.Disconnect(h.Node, class, errOtherProcess)
		}
	}
	gate.processes[h.Node] = h.Process
	return nil
}

// noteCloneRefusal reports whether a refusal is that of a second process, and too recent to report.
// Any goroutine.
func (gate *Gate) noteCloneRefusal(peer raft.NodeID, reason string) (tooRecent bool) {
	n := gate.node
	w, now := gate.clones, n.Opts.Clock.Monotonic()
	if !strings.Contains(reason, cloneReason) {
		return false
	}
	spans, isClone := w.refusing, strings.Contains(reason, fmt.Sprintf("%q%s", n.ID(), cloneReason))
	if isClone {
		spans = w.refusedBy
	}
	w.mu.Lock()
	maps.DeleteFunc(spans, func(_ raft.NodeID, s refusalSpan) bool { return now.Sub(s.last) > cloneForgottenAfter })
	span, ongoing := spans[peer]
	if !ongoing {
		span.first = now
	}
	spans[peer] = refusalSpan{span.first, now}
	confirmed := isClone && !w.certain && now.Sub(span.first) >= cloneCertainAfter
	w.certain = w.certain || confirmed
	w.mu.Unlock()
	if confirmed { // other peers may be connected to this process, and count its votes
		n.Runs.ReportRollback(n.Rollbacks(), fmt.Sprintf("%s is connected to another process of this node", peer))
	}
	return now.Sub(span.first) < cloneReportedAfter
}

// connected notes that a peer has accepted this process.
func (w *cloneWatch) connected(peer raft.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.refusedBy, peer)
	w.certain = w.certain && len(w.refusedBy) > 0
}

// Cloned returns an error if two processes are running as this node, on copies of one data
// directory. The error is returned only while a peer is connected to the other process, and keeps
// refusing this process. Cloned does not block.
func (gate *Gate) Cloned() error {
	w, now := gate.clones, gate.node.Opts.Clock.Monotonic()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, peer := range slices.Sorted(maps.Keys(w.refusedBy)) {
		s := w.refusedBy[peer]
		if s.last.Sub(s.first) >= cloneReportedAfter && now.Sub(s.last) <= cloneForgottenAfter {
			return fmt.Errorf("node: this node is a clone: %s is connected to another process with the same ID and "+
				"directory UUID; stop one of the two, and never start a copy of a directory beside the original", peer)
		}
	}
	return nil
}
