package trio

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Member is a node of a peer that runs in this process. Its methods may be called from any
// goroutine.
type Member interface {
	// Leads reports whether the node believes that it leads a group.
	Leads(group int) bool
	// HandOver requests a transfer of a group's leadership from this node to the node with number
	// to. It does not wait for the transfer to complete.
	HandOver(ctx context.Context, group, to int) error
	// Applied returns the index of the last entry of a group that the node has applied. Indexes are
	// comparable between nodes.
	Applied(group int) uint64
	// Close closes the node and waits for it.
	Close() error
}

// Open opens a node without waiting for the others, so the cluster may have no leader yet. ctx
// limits only the opening.
type Open[M Member] func(ctx context.Context, spec Spec) (M, error)

// founder is a Member that creates the groups' resources once all nodes are open. It is called only
// on node 0, each time a cluster is started.
type founder interface {
	Found(ctx context.Context) error
}

// campaigner is a Member with a candidate. Campaign returns the result of standby.Candidate.Answer.
type campaigner interface{ Campaign() string }

// gated is a Member whose writes and flushes pass through a Gate, unless that is nil.
type gated interface{ Gate() *Gate }

// The questions that a node answers, in this process or its own. Those about a group are followed
// by its number.
const (
	askFound    = "found"
	askLeads    = "leads"
	askHandOver = "hand-over" // to node 0
	askApplied  = "applied"
	askCampaign = "campaign"
	askFlushes  = "flushes"
	askMemory   = "memory"
	askStall    = "stall"
	askResume   = "resume"
)

// answer returns a member's one-line answer to a question. A failure begins with "error: ".
func answer(ctx context.Context, m Member, question string) string {
	verb, rest, _ := strings.Cut(question, " ")
	group, _ := strconv.Atoi(rest)
	switch verb {
	case askLeads:
		return strconv.FormatBool(m.Leads(group))
	case askFound:
		if f, ok := m.(founder); ok {
			return settled(f.Found(ctx))
		}
		return "nothing to do"
	case askCampaign:
		if c, ok := m.(campaigner); ok {
			return c.Campaign()
		}
		return "error: this peer has no election"
	case askHandOver:
		return settled(m.HandOver(ctx, group, 0))
	case askMemory:
		return strconv.FormatUint(load.HeldMemory(), 10)
	case askApplied:
		return strconv.FormatUint(m.Applied(group), 10)
	}
	if g, ok := m.(gated); ok && g.Gate() != nil {
		return answerGate(g.Gate(), verb)
	}
	return "error: this peer's writes pass no gate"
}

func answerGate(g *Gate, verb string) string {
	switch verb {
	case askFlushes:
		return strconv.FormatUint(g.Flushes(), 10)
	case askStall:
		g.Stall()
		return "stalls"
	case askResume:
		g.Resume()
		return "goes on"
	}
	return fmt.Sprintf("error: expected one of the questions of package trio, got %q", verb)
}

// settled returns the answer to a question that requests an action.
func settled(err error) string {
	if err != nil {
		return "error: " + strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	return "done"
}

// refusal returns the error that an answer reports, or nil.
func refusal(answer string) error {
	if reason, ok := strings.CutPrefix(answer, "error: "); ok {
		return errors.New(reason)
	}
	return nil
}

// Serve opens a node in a child process, from the spec in a line that Cluster has sent. A peer uses
// it to implement load.NodeServer.
func Serve[M Member](ctx context.Context, open Open[M], line string) (load.Node, error) {
	spec, err := parseSpec(line)
	if err != nil {
		return nil, err
	}
	m, err := open(ctx, spec)
	if err != nil {
		return nil, err
	}
	return served{m}, nil
}

// served adapts a Member to load.Node.
type served struct{ Member }

func (s served) Ask(question string) string { return answer(context.Background(), s.Member, question) }
