package joining

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file records a member's new address in the catalog. A hello that passes the identity and clone checks only
// suggests the address. It is recorded if the old one no longer leads to the member, the new one leads to the same
// process, and that process agrees. So a proxy, a host name and an operator's choice all stay.

const (
	// movedTimeouts is for how many ElectionTimeouts a recorded address must fail before it is replaced.
	movedTimeouts = 2
	// unresolvedTimeouts is the same for a host name that an IP address would replace. DNS may lag behind a move,
	// and the name will outlast the next one.
	unresolvedTimeouts = 120
)

// proposedMove is a change of a member's address, as the node that checks it asks the member.
type proposedMove struct {
	From    string `json:"from"`
	To      string `json:"to"`
	Process uint64 `json:"process"`
}

// move is the progress in checking a proposedMove.
type move struct {
	proposedMove
	// since is when the check began, and askAt the time of its next query.
	since, askAt raft.Monotonic
	// needless is set if the recorded address stays.
	needless bool
}

// recordMoves takes the next step for each member that has moved, and reports whether any needs more.
func (l *Locator) recordMoves(ctx context.Context) (more bool) {
	n := l.node
	l.findMoves()
	q := joinQuery{Probe: true, Locate: true, Moves: map[raft.NodeID]proposedMove{}}
	now := n.Opts.Clock.Monotonic()
	var asked []string
	for id, m := range l.moves {
		more = more || !m.needless
		if !m.needless && now >= m.askAt {
			q.Moves[id] = m.proposedMove
			asked = append(asked, m.From, m.To)
		}
	}
	if len(asked) == 0 {
		return more
	}
	asked = distinctAddresses(asked)
	answers := n.Join.askAll(ctx, asked, q, patience{})
	answerOf := func(id raft.NodeID, address string) (a joinAnswer, reached bool) {
		if i := slices.Index(asked, address); i >= 0 && answers[i].Node == id && n.Join.isFromCluster(answers[i]) {
			return answers[i], true
		}
		return a, false
	}
	now = n.Opts.Clock.Monotonic()
	for _, id := range slices.Sorted(maps.Keys(q.Moves)) {
		m := l.moves[id]
		// The pauses grow, as a new address that is only the source of the member's calls never answers.
		m.askAt = now.Add(min(max(n.Opts.ElectionTimeout, now.Sub(m.since)/4), time.Minute))
		_, works := answerOf(id, m.From)
		switch moved, _ := answerOf(id, m.To); {
		case works || moved.Consent == consentRefused:
			m.needless = true
		case moved.Consent == consentGiven && now.Sub(m.since) >= m.delay(n.Opts.ElectionTimeout):
			l.record(id, m.proposedMove)
		}
	}
	return true
}

// delay returns how long the recorded address must have failed.
func (m proposedMove) delay(electionTimeout time.Duration) time.Duration {
	if isHostName(m.From) && !isHostName(m.To) {
		return unresolvedTimeouts * electionTimeout
	}
	return movedTimeouts * electionTimeout
}

// findMoves lists the connected members that announce another address than the catalog has. The catalog's leader
// checks the other members, and the first of those checks the leader.
func (l *Locator) findMoves() {
	n := l.node
	s := n.catalog.State()
	leader := l.reachedLeader()
	first := slices.IndexFunc(s.Nodes, func(x catalog.Node) bool {
		return x.Stays() && x.ID != leader && n.Links.IsConnected(x.ID)
	})
	before := l.moves
	now := n.Opts.Clock.Monotonic()
	l.moves = map[raft.NodeID]*move{}
	for _, x := range s.Nodes {
		checks := leader == n.ID() || (x.ID == leader && first >= 0 && s.Nodes[first].ID == n.ID())
		if !checks || !x.Stays() {
			continue
		}
		known := n.Roster.Get(x.ID)
		if !known.Answered || known.Directory != x.Directory {
			continue
		}
		if known.Address == "" || known.Address == x.Address || (known.At != "" && known.At == x.Address) {
			continue
		}
		proposed := proposedMove{From: x.Address, To: known.Address, Process: known.Process}
		l.moves[x.ID] = &move{proposedMove: proposed, since: now, askAt: now}
		if m := before[x.ID]; m != nil && m.proposedMove == proposed {
			l.moves[x.ID] = m
		}
	}
}

// record starts the write of a move. If that fails, the next check repeats it.
func (l *Locator) record(id raft.NodeID, m proposedMove) {
	c := l.node.catalog
	s := c.State()
	if x := s.Node(id); !x.Stays() || x.Address != m.From || !c.UsesCatalog() { // It has changed during the query.
		return
	}
	change := raft.MemberChange{Kind: raft.SetAddress, ID: id, Address: m.To}
	if _, err := c.StartChangeMembers(s, []raft.MemberChange{change}); err == nil {
		l.node.Opts.Logger.Info("recording a member's new address", "peer", id, "old", m.From, "new", m.To)
	}
}

// consent is a member's answer to a proposedMove. It is empty if the member can't tell yet.
type consent string

const (
	consentGiven   consent = "given"
	consentRefused consent = "refused"
)

// ownAddress tells this node's recorded address from one that an operator has set while the process was running.
type ownAddress struct {
	mu sync.Mutex
	// replaceable is the address that the catalog had when the process first read it, or that the process has
	// agreed to since. It is valid if known is set. agreed is the last address that it has agreed to.
	replaceable, agreed string
	known               bool
}

func (o *ownAddress) noteRecorded(address string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.known || address == o.agreed {
		o.replaceable = address
		o.known = true
	}
}

// consent decides on the move of this node, if there is one among moves. Any goroutine.
func (l *Locator) consent(moves map[raft.NodeID]proposedMove) consent {
	n := l.node
	m, asked := moves[n.ID()]
	self := n.catalog.State().Node(n.ID())
	if !asked || m.Process != n.Boot || self == nil || self.Address != m.From {
		return ""
	}
	l.own.noteRecorded(self.Address)
	l.own.mu.Lock()
	defer l.own.mu.Unlock()
	// Peers may name a proxy that is down for now. A node without Peers has its Listen there, which may be a wildcard.
	inPeers := m.From != n.Opts.Listen && slices.Contains(n.Opts.Peers, model.Peer{ID: n.Opts.ID, Address: m.From})
	if inPeers || l.own.replaceable != m.From {
		return consentRefused
	}
	l.own.agreed = m.To
	return consentGiven
}
