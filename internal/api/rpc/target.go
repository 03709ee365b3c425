package rpc

import "sync/atomic"

// This file keeps requests from reaching another group or cluster with the same name.

// Target is the group of a request.
type Target struct {
	Name string
	// ID, if not nil, binds requests to one group. The first node that serves one sets it.
	ID *atomic.Uint64
}

// ServedBy tells a client that does not know it yet which group serves the call.
func (c *Call) ServedBy(group uint64) {
	if c.GroupID == 0 {
		c.servedBy = group
	}
}

// CheckLineage fails, and makes the client connect again, if the node has got its cluster ID after the handshake.
// An empty node may have founded another cluster than the client's. Call it last before serving a request.
func (c *Call) CheckLineage() error {
	if !c.conn.owesLineage {
		return nil
	}
	if lineage, _ := c.conn.server.opts.Lineage(); len(lineage) == 0 {
		return nil
	}
	c.conn.drain()
	return &Error{Code: CodeClosed, Message: "the node has learned its cluster's ID; connect again"}
}
