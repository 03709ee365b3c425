package client

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// RevisionAgo returns a revision that the store had already reached the given time ago. Pass it to [Client.Compact]
// to discard only history that is older than age. The result is 0 if no revision is that old.
//
// age must be at least a second. Ages count only the time for which the cluster has run, and RevisionAgo fails
// unless a reachable replica knows them that far back. It needs the admin right.
func (c *Client) RevisionAgo(ctx context.Context, age time.Duration) (model.Revision, error) {
	if age < time.Second {
		return 0, &InvalidError{Field: "age", Problem: fmt.Sprintf("expected 1s or more, found %v", age)}
	}
	nodes, err := c.briefStatus(ctx)
	if err != nil {
		return 0, err
	}
	silent := silentEndpoints(nodes)
	nodes = slices.DeleteFunc(nodes, func(n NodeStatus) bool { return n.replica(c.opts.Group) == nil })
	if len(nodes) == 0 {
		return 0, fmt.Errorf("%w: no node that answers has %.256q%s", ErrNoGroup, c.opts.Group, silent)
	}
	answers := make([]rpc.RevisionAtResult, len(nodes))
	errs := make([]error, len(nodes))
	var asked sync.WaitGroup
	for i, n := range nodes {
		r := newRequest(c.opts.Group, rpc.VerbRevisionAt, &rpc.RevisionAtArgs{Age: age}, &answers[i])
		r.Repeatable = true
		asked.Go(func() { errs[i] = c.callEndpoint(ctx, n.Endpoint, r) })
	}
	asked.Wait()
	if !slices.Contains(errs, nil) {
		return 0, errs[0]
	}
	var best rpc.RevisionAtResult
	for i, err := range errs {
		if err == nil {
			best.Revision = max(best.Revision, answers[i].Revision)
			best.Known = max(best.Known, answers[i].Known)
		}
	}
	if best.Known < age {
		return 0, fmt.Errorf("can't tell which revision is %v old: no node has run for more than %v; "+
			"use a revision or a shorter age", age, best.Known.Truncate(time.Second))
	}
	return model.Revision(best.Revision), nil
}
