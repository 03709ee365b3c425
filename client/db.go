package client

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/handle"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// DB returns a handle for the named store, which uses this client's connections, credentials and options. It does not
// block, needs no Close, and is cheap enough to call for each request. The handle's writes are resent in a session
// until their outcome is known, as those of [Update] are; the exceptions are in docs/reference/known-limitations.md.
//
// If there is no such store, the handle's calls fail with ErrNoGroup. A handle stays with the store that it first
// reached, and fails for good once that is dropped. Call DB again for a new store of the same name. A new handle's
// [Update] counts as one call: if the store is replaced before it commits, it runs again on the new one.
func (c *Client) DB(name string) DB { return c.handles.Handle(name, nil) }

// remotes implements handle.Remotes.
type remotes struct{ client *Client }

// Open returns a Client without a session, because a handle has its own.
func (r remotes) Open(name string, id *atomic.Uint64) handle.Store {
	c := &Client{connections: r.client.connections, opts: r.client.opts}
	c.opts.Group = name
	c.storeID.Store(id)
	return c
}

// Forget frees a store's ID, and the route to its leader.
func (r remotes) Forget(name string, id uint64) {
	r.client.stores.remove(name, id)
	r.client.mu.Lock()
	defer r.client.mu.Unlock()
	r.client.routes.Forget(name)
}

// KnownID returns what the client's calls about the cluster have shown.
func (r remotes) KnownID(name string) uint64 {
	r.client.stores.mu.RLock()
	defer r.client.stores.mu.RUnlock()
	return r.client.stores.ids[name]
}

// maxKnownStores bounds a client that keeps creating stores, and never hears that they were dropped.
const maxKnownStores = 1 << 16

// knownStores has the IDs of the stores that a client has created or listed.
type knownStores struct {
	mu  sync.RWMutex
	ids map[string]uint64
}

func (k *knownStores) add(groups ...GroupInfo) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ids == nil || len(k.ids) >= maxKnownStores {
		k.ids = map[string]uint64{}
	}
	for _, g := range groups {
		if !g.Declared { // The IDs of declared groups are the user's choice, so a higher one means nothing.
			k.ids[g.Name] = max(k.ids[g.Name], g.ID)
		}
	}
}

func (k *knownStores) remove(name string, id uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ids[name] == id {
		delete(k.ids, name)
	}
}

// followNode takes the cluster and its members from the client's node, if it has one. The node still knows them after
// all members that the client knew have been replaced, or after it has started over in another cluster.
func (c *Client) followNode() {
	if c.node == nil {
		return
	}
	for _, address := range c.node.Endpoints() {
		c.endpointAt(address)
	}
	lineage := c.node.Lineage()
	if own := c.lineage.Load(); len(lineage) == 0 || (own != nil && own.Lineage[0] == lineage[0]) {
		return
	}
	c.lineage.Store(&rpc.Welcome{Lineage: lineage})
	for _, e := range c.known() {
		e.closeForeign()
	}
}

// admitForNode is admit for a node's client, which never chooses a cluster by itself.
func (c *Client) admitForNode(conn *rpc.Conn) error {
	c.followNode()
	if !c.mayUse(conn) {
		return &foreignError{fmt.Sprintf("this node is not a member of cluster %q", clusterOf(conn))}
	}
	return nil
}
