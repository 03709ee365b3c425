package connect

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Replicas are the nodes that have a group.
type Replicas struct {
	c     *client.Client
	group string
	Nodes []client.NodeStatus
	// Missing are the IDs of the members that did not answer, and reasons has a line for each.
	Missing []string
	reasons []error
}

// GroupOn returns a node's replica of a group, or nil.
func GroupOn(n *client.NodeStatus, name string) *client.GroupStatus {
	if i := slices.IndexFunc(n.Groups, func(g client.GroupStatus) bool { return g.Name == name }); i >= 0 {
		return &n.Groups[i]
	}
	return nil
}

// Unreached continues the error about a missing group with the addresses that did not answer, which may have it.
func Unreached(nodes []client.NodeStatus) (text string) {
	for _, n := range nodes {
		if !n.Reachable {
			text += "; can't reach " + output.OrDash(n.Endpoint)
		}
	}
	return text
}

// FindReplicas returns the reachable nodes that have a group. It fails if there are none.
func FindReplicas(ctx context.Context, c *client.Client, group string) (*Replicas, error) {
	nodes, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	r := &Replicas{c: c, group: group, Missing: []string{}}
	unreached := Unreached(nodes)
	r.Nodes = slices.DeleteFunc(nodes, func(n client.NodeStatus) bool { return GroupOn(&n, group) == nil })
	if len(r.Nodes) == 0 {
		return nil, fmt.Errorf("%w: no node that answers has %q%s", model.ErrNoGroup, group, unreached)
	}
	for i := range r.Nodes {
		for _, m := range GroupOn(&r.Nodes[i], group).Members {
			if !slices.ContainsFunc(r.Nodes, func(n client.NodeStatus) bool { return n.ID == m.ID }) {
				r.miss(m.ID, fmt.Errorf("it is unreachable at %s", output.OrDash(m.Client)))
			}
		}
	}
	return r, nil
}

func (r *Replicas) miss(id string, err error) {
	if !slices.Contains(r.Missing, id) {
		r.Missing, r.reasons = append(r.Missing, id), append(r.reasons, fmt.Errorf("%s: %w", output.OrDash(id), err))
	}
}

// Warn prints a warning about the nodes that did not answer.
func (r *Replicas) Warn(w io.Writer) {
	for _, reason := range r.reasons {
		fmt.Fprintf(w, "warning: no answer from %v\n", reason)
	}
}

// AskReplicas sends a request to all replicas at once. It fails only if none answers.
func AskReplicas[T any, P interface {
	*T
	rpc.Message
}](ctx context.Context, r *Replicas, verb rpc.Verb, args rpc.Message) (answers []*T, _ error) {
	results, errs := make([]T, len(r.Nodes)), make([]error, len(r.Nodes))
	var all sync.WaitGroup
	for i, n := range r.Nodes {
		all.Go(func() { errs[i] = r.c.Internal().Call(ctx, n.Endpoint, r.group, verb, args, P(&results[i])) })
	}
	all.Wait()
	for i, err := range errs {
		if err != nil {
			r.miss(r.Nodes[i].ID, err)
		} else {
			answers = append(answers, &results[i])
		}
	}
	if len(answers) == 0 {
		return nil, errs[0]
	}
	return answers, nil
}
