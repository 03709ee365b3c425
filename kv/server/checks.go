package server

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func isStopping(s *Server) string {
	if !s.stopping.Load() {
		return ""
	}
	return "the node is stopping"
}

// isOpening says how far the start is, for the time before everything is open.
func isOpening(s *Server) string {
	took := time.Since(s.opts.Metrics.start).Round(time.Second)
	if s.node.Load() == nil {
		return fmt.Sprintf("the node is starting: its directory is being opened, after %v", took)
	}
	open, all := 0, s.all()
	for _, g := range all {
		if !g.opening() {
			open++
		}
	}
	if open == len(all) {
		return ""
	}
	return fmt.Sprintf("the node is starting: %d of %d groups are open after %v", open, len(all), took)
}

func isBeingOpened(s *Server, g *served) string {
	if !g.opening() {
		return ""
	}
	return s.opts.Metrics.group(g.ID).opening.Load().String()
}

// admitted reports whether the node takes part.
func (s *Server) admitted() bool {
	n := s.node.Load()
	return n != nil && n.Admitted()
}

func notRecognised(s *Server) string {
	n := s.node.Load()
	if n == nil || n.Admitted() {
		return ""
	}
	var missing []string
	todo := "start the others"
	for _, p := range n.Peers() {
		if !p.Recognised {
			missing = append(missing, s.peerProblem(&p))
			if strings.Contains(p.Problem, "choose a new id") { // its peers know another directory of this name
				todo = fmt.Sprintf("begin again with an empty directory and a new id, and put that in this one's place: ledgerkv member replace %s NEW=HOST:PORT", s.opts.ID)
			}
		}
	}
	return fmt.Sprintf("the node is new, and not every initial member has recognised it yet: %s; %s", strings.Join(missing, "; "), todo)
}

// peerProblem says why a peer doesn't work with this node.
func (s *Server) peerProblem(p *node.PeerState) string {
	switch {
	case p.Problem != "":
		return fmt.Sprintf("%s: %s", p.ID, p.Problem)
	case p.Connected:
		return fmt.Sprintf("%s has taken a connection and says nothing: it stands still, or does not reach this node at %s", p.ID, s.opts.member(s.opts.ID).Peer)
	}
	return fmt.Sprintf("%s does not answer at %s", p.ID, strings.Join(p.Addresses, " or "))
}

func notOpened(s *Server, g *served) string {
	if g.Err == nil {
		return ""
	}
	return "could not be opened: " + g.Err.Error()
}

func hasStopped(_ *Server, g *served) string {
	err := g.Group.Group.Role().Err
	if err == nil {
		return ""
	}
	var failed *node.FailedError
	if errors.As(err, &failed) {
		err = failed.Err
	}
	return fmt.Sprintf("has stopped: %v; restart the node once the cause is mended", err)
}

func withoutState(_ *Server, g *served) string {
	if err := g.Group.Group.Serving(); err != nil {
		return "serves nothing: " + err.Error()
	}
	return ""
}

// A node on a full disk that misses what its leader sends gets no requests: reads of the latest
// would wait there. A rolling restart stops at it, too, instead of going on to the nodes that still
// take writes.
//
// One that misses nothing stays ready, the leader included. It serves reads, and where all disks
// are full a service without a ready node would end these as well; a restart that brings more
// space, or a shorter log, then has to get past every node.
func fallsBehind(_ *Server, g *served) string {
	if _, behind := g.Group.Group.NoSpace(); behind {
		return "takes nothing that its leader sends, and falls behind: " + shortage(g.Group.Group)
	}
	return ""
}

func withoutSpace(_ *Server, g *served) string {
	if full, _ := g.Group.Group.NoSpace(); full || g.Group.Group.Shortage() != "" {
		return "takes no writes for now: " + shortage(g.Group.Group)
	}
	return ""
}

// shortage says why a replica takes no writes, and what to do.
func shortage(g *node.Group) string {
	if lack := g.Shortage(); lack != "" {
		return lack
	}
	return "the disk is full; free some space"
}

func withoutLeader(s *Server, g *served) string {
	if g.Group.Group.Role().Leader != "" {
		return ""
	}
	return "knows no leader: " + s.whyNoLeader(g.Group.Group)
}

// whyNoLeader says what a group without a leader lacks, as far as this node can tell.
func (s *Server) whyNoLeader(g *node.Group) string {
	n, members := s.node.Load(), g.Members().Configuration
	if !n.Admitted() {
		return "the node takes part in nothing before it is recognised"
	}
	if len(members.Members) == 0 {
		return fmt.Sprintf("no cluster has added this node yet: that takes ledgerkv member add %s=%s", s.opts.ID, cmp.Or(s.opts.member(s.opts.ID).Peer, "HOST:PORT"))
	}
	if _, member := members.Member(s.opts.ID); !member || g.Removed() {
		return "this node is none of its members: stop it, or add it"
	}
	peers, mismatched := n.Peers(), g.MismatchedPeers()
	var missing []string
	reached := func(id node.NodeID) bool {
		at := slices.IndexFunc(peers, func(p node.PeerState) bool { return p.ID == id })
		return id == s.opts.ID || at >= 0 && peers[at].Connected && peers[at].Heard && !slices.Contains(mismatched, id)
	}
	for i := range peers {
		p := &peers[i]
		if m, member := members.Member(p.ID); !member || !m.Voter && !m.WasVoter || reached(p.ID) {
			continue
		}
		if slices.Contains(mismatched, p.ID) {
			missing = append(missing, fmt.Sprintf("%s has opened another group under this id, by name, kind or segment size: the nodes' configurations differ", p.ID))
		} else {
			missing = append(missing, s.peerProblem(p))
		}
	}
	for _, votes := range []func(raft.Member) bool{func(m raft.Member) bool { return m.Voter }, func(m raft.Member) bool { return m.WasVoter }} {
		voters, here := 0, 0
		for _, m := range members.Members {
			if votes(m) {
				voters++
				if reached(m.ID) {
					here++
				}
			}
		}
		if voters > 0 && here <= voters/2 {
			return fmt.Sprintf("no majority: of %d voters this node reaches %d, itself included, and %d are needed; %s", voters, here, voters/2+1, strings.Join(missing, "; "))
		}
	}
	if len(mismatched) > 0 {
		return strings.Join(missing, "; ")
	}
	return "an election is under way"
}

func refusesEntries(_ *Server, g *served) string {
	if err := g.Group.Group.AppendError(); err != nil {
		return fmt.Sprintf("refuses the leader's entries: %v", err)
	}
	return ""
}

func notCaughtUp(_ *Server, g *served) string {
	if g.caughtUp.Load() {
		return ""
	}
	return "has not caught up with its leader since the start" + behind(g.Group.Group)
}

// maxUnapplied is how many committed entries may wait to be applied while the node counts as ready.
const maxUnapplied = 10_000

func notApplied(_ *Server, g *served) string {
	if g.Group.Group.Committed() <= g.Group.Group.Applied()+maxUnapplied {
		return ""
	}
	return "has not applied what is committed yet" + behind(g.Group.Group)
}

// notKeepingUp covers the ways to be behind for which no earlier check has a more specific reason.
func notKeepingUp(_ *Server, g *served) string {
	if err := g.Group.Group.KeepingUp(); errors.Is(err, node.ErrBehind) {
		return "does not keep up: " + err.Error()
	}
	return ""
}

// behind says how much is committed, as far as this node knows, and not applied.
func behind(g *node.Group) string {
	applied, committed := g.Applied(), g.Committed()
	if committed <= applied {
		return ""
	}
	return fmt.Sprintf(": %d entries are left to be applied", committed-applied)
}
