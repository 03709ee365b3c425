package clusters

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
)

var errNoAnswer = errors.New("no node has answered")

// writeCatalog repeats a catalog write on random members until it is committed. It returns the node that has
// answered, and the catalog's refusal.
func (w *world) writeCatalog(
	submit func(*instance.Node) (*request.Pending, error),
) (asked *instance.Node, refusal error) {
	var h *host
	var pending *request.Pending
	last := errNoAnswer
	w.await("the catalog takes no write", func() error {
		if pending != nil && h.node == asked {
			out, known, err := pending.Poll()
			if !known {
				return errNoAnswer
			}
			if err == nil {
				refusal, _ = out.Result.Data.(error)
				return nil
			}
		}
		pending = nil
		if h = pick(w.random, filter(w.main.members(), (*host).up)); h != nil {
			var err error
			asked = h.node
			if pending, err = submit(asked); err != nil {
				last = err
			}
		}
		return last
	})
	return asked, refusal
}

// changeCluster records a change of the whole cluster. It does not wait for the groups to make it.
func (w *world) changeCluster(change raft.MemberChange) {
	w.tracef("the operator asks for %v of %s", change.Kind, change.ID)
	_, refusal := w.writeCatalog(func(n *instance.Node) (*request.Pending, error) {
		if _, met := n.Harness().Met(change.ID); !met && change.Address != "" {
			return nil, errors.Join(errNoAnswer, n.Harness().StartInvite(change.ID, change.Address))
		}
		return n.Harness().ChangeMembers([]raft.MemberChange{change})
	})
	if refusal != nil {
		violate("the catalog refuses %+v: %w", change, refusal)
	}
}

// changeOneGroup repeats a change on a group's leader until a host has the role there.
func (w *world) changeOneGroup(g *group, change raft.MemberChange, want role) {
	w.tracef("the operator asks group %q for %v of %s", g.Name, change.Kind, change.ID)
	seen := g.committed.Configuration
	w.await("a group makes no change", func() error {
		if h := w.main.leader(g); h != nil {
			if now := h.replica(g).Members(); now.Configuration.Equal(seen) {
				// The members show the outcome.
				_, _ = h.replica(g).SubmitChangeAnywhere([]raft.MemberChange{change}, &now.ID)
			}
		}
		return need(roleIn(g.committed.Configuration, change.ID) == want, "%q has %v", g.Name, g.committed.Configuration)
	})
	w.settle()
}
