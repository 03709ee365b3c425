package server

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/monitor"
	"github.com/ledgerkv/ledgerkv/internal/session"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/node"
)

// handler is the Server as package rpc calls it.
type handler struct{ *Server }

// Handle serves one request and converts its error for the client.
func (h handler) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	start := time.Now()
	result, err := h.allowed(ctx, call)
	h.monitor.Latency(monitor.Client, call.Verb, time.Since(start))
	if err != nil {
		return nil, h.translate(err)
	}
	return result, nil
}

func (h handler) dispatch(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	switch {
	case call.Verb == rpc.VerbStatus:
		st := h.Report(ctx)
		return (*rpc.NodeStatus)(&st), nil
	case call.Verb == rpc.VerbMembers && call.Group == "":
		return h.nodes(), nil
	}
	g := h.group(call.Group)
	if g == nil {
		return nil, h.noGroup(call.Group)
	}
	if g.Err != nil {
		return nil, &rpc.Error{Code: rpc.CodeUnavailable, Message: "group " + g.Name + " could not be opened on this node: " + g.Err.Error()}
	}
	if g.opening() {
		return nil, &rpc.Error{Code: rpc.CodeUnavailable, Message: "on this node " + h.monitor.GroupProblem(g.Name).String()}
	}
	if call.Session.ID != 0 || call.Session.Allowed != 0 {
		ctx = session.With(ctx, call.Session)
	}
	if call.HandOn && !call.Verb.Streams() {
		var result rpc.Message
		err := g.whileKeepingUp(ctx, func(ctx context.Context) (err error) {
			result, err = h.groupVerb(ctx, g, call)
			return err
		})
		return result, err
	}
	return h.groupVerb(ctx, g, call)
}

// groupVerb serves a request to a group that is open.
func (h handler) groupVerb(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	switch call.Verb {
	case rpc.VerbAppend, rpc.VerbAppendBatch, rpc.VerbLogGet, rpc.VerbLogFollow:
		return h.logVerb(ctx, g, call)
	case rpc.VerbTransfer:
		return h.transfer(ctx, g, call)
	case rpc.VerbMembers:
		return h.members(ctx, g, call)
	case rpc.VerbChange, rpc.VerbCheckChange:
		return h.change(ctx, g, call)
	case rpc.VerbFormat:
		return h.raiseFormat(ctx, g, call)
	}
	if g.Store == nil && int(call.Verb) < rpc.Verbs {
		return nil, rpc.BadRequest("group", "expected a key-value group for %v, found %q, which is a log", call.Verb, g.Name)
	}
	return h.storeVerb(ctx, g, call)
}

// awaitLeader blocks while no leader is known, for a moment. It fails with *node.NotLeaderError
// when another replica leads, or none.
func (h handler) awaitLeader(ctx context.Context, g *served) error {
	leader, err := h.leaderOf(ctx, g)
	if err == nil && leader != h.opts.ID {
		err = &node.NotLeaderError{Leader: leader}
	}
	return err
}

// awaitServer is awaitLeader, but accepts another leader if this node is to forward the request, as
// the client can't reach that one. A replica that is behind does not forward.
func (h handler) awaitServer(ctx context.Context, g *served, call *rpc.Call) error {
	if call.HandOn {
		leader, err := h.leaderOf(ctx, g)
		if err == nil && leader != h.opts.ID {
			err = g.Group.Group.KeepingUp()
		}
		return err
	}
	return h.awaitLeader(ctx, g)
}

// leaderOf gives the leader, and blocks while none is known, for a moment. It fails with
// *node.NotLeaderError when there is none.
func (h handler) leaderOf(ctx context.Context, g *served) (node.NodeID, error) {
	group := g.Group.Group
	if role := group.Role(); role.Err != nil || role.Leader != "" {
		return role.Leader, role.Err
	}
	if _, member := group.Members().Configuration.Member(h.opts.ID); !member && h.node.Load().Admitted() {
		return "", &node.NotLeaderError{} // removed, or not added yet: others know better
	}
	wait, cancel := context.WithTimeout(ctx, h.opts.LeaderWait)
	defer cancel()
	role, err := group.AwaitLeader(wait, 0)
	return role.Leader, err
}
