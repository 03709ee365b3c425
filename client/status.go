package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ConfigurationID identifies the log entry that holds a group's membership.
type ConfigurationID struct {
	Index model.Index
	Term  uint64
}

// Members is the membership of a group.
type Members struct {
	Cluster string
	// Leader is the leader's ID as known to the responding node, or empty.
	Leader  string
	Term    uint64
	Members []Member
	// Configuration identifies the log entry that holds this membership. Committed is true if the
	// responding node knows that this entry is committed. Joint is true during a transition between
	// two sets of voters (Raft's joint consensus).
	Configuration    ConfigurationID
	Joint, Committed bool
	// Last is the index of the last entry in the group's log on the responding node.
	Last model.Index
}

// Member is one member of a group.
type Member model.Member

func membersFrom(members []model.Member) []Member {
	var out []Member
	for _, m := range members {
		out = append(out, Member(m))
	}
	return out
}

// Member returns the member with the given ID. A node that rejoins with an empty data directory
// gets a suffix on its ID, as in "n2~5f0c91ab". To find such a node, you can pass its ID with or
// without the suffix.
func (m Members) Member(id string) (Member, bool) {
	i := slices.IndexFunc(m.Members, func(x Member) bool {
		return x.ID == id || (len(x.Directory) > 4 && fmt.Sprintf("%s~%x", x.ID, x.Directory[:4]) == id)
	})
	if i < 0 {
		return Member{}, false
	}
	return m.Members[i], true
}

// NodeStatus is a node's state.
type NodeStatus struct {
	// Endpoint is the address that was queried. Reachable is true if the node responded. Otherwise
	// Err is the reason, and the remaining fields are zero. For ErrWrongCluster, see [Client.Status].
	Endpoint  string
	Reachable bool
	Err       error

	ID      string
	PID     int
	Version string
	Client  string
	Peer    string
	Admin   string
	Dir     string
	// Format is the highest entry format (docs/operations/upgrading.md) that the node supports.
	Format uint32
	// Unready lists the node-wide reasons why the node fails its readiness check (/readyz), one per
	// line. Reasons that concern one group are in GroupStatus.Unready. A node whose release is too
	// old to report reasons leaves both Unready fields empty.
	Unready string
	Groups  []GroupStatus
	// Report is the node's full response, which has the same content as the /status page of the
	// node's admin port.
	Report model.NodeStatus
}

// GroupStatus is a replica's state on a node.
type GroupStatus struct {
	ID     uint64
	Name   string
	Role   string
	Term   uint64
	Leader string
	// Commit is the last index that this node knows to be committed. Applied is the last index that
	// the node has applied. Synced is the last index that is durable on its disk.
	Commit  model.Index
	Applied model.Index
	Synced  model.Index
	// First and Last are the indexes of the first and last entry in the replica's log. Position is
	// the byte position at which the log ends. Checksum is a cumulative checksum of all entries up
	// to that position.
	First    model.Index
	Last     model.Index
	Position uint64
	Checksum uint32
	// Ready is true if the replica is the leader and has applied every entry of earlier leaders.
	Ready    bool
	DiskFull bool
	// Problem explains why the replica has stopped or is not participating in its group. It is
	// empty if there is no such problem.
	Problem string
	// Machine is the name of a store's engine, such as "pebble". For a log, Machine is empty, and
	// Revision and Compacted are 0.
	Machine   string
	Revision  model.Revision
	Compacted model.Revision
	// Format is the group's active entry format (docs/operations/upgrading.md).
	Format uint32
	// Unready explains why the replica fails the node's readiness check (/readyz). It is empty if
	// the replica passes. A healthy follower passes that check, although its Ready field is false.
	Unready string
	Members []Member
}

// Transfer transfers a group's leadership to the node whose ID is "to", and returns once that node
// leads.
func (c *Client) Transfer(ctx context.Context, group, to string) error {
	return c.do(ctx, newRequest(group, rpc.VerbTransfer, &rpc.TransferArgs{To: to}, &rpc.Empty{}))
}

// RaiseFormat permanently raises a group's entry format (docs/operations/upgrading.md), and returns the active
// format once the change is committed. The argument "to" is the new format, or 0 for the highest
// format that the leader supports. The call is idempotent, and waits for any membership change in
// progress.
//
// RaiseFormat does nothing if the requested format or a higher one is already active. It returns an
// *InvalidError if the format can't be raised because a member is unreachable or runs too old a
// release.
func (c *Client) RaiseFormat(ctx context.Context, group string, to uint32) (uint32, error) {
	var result rpc.FormatResult
	r := newRequest(group, rpc.VerbFormat, &rpc.FormatArgs{To: to}, &result)
	r.Repeatable = true
	err := c.do(ctx, r)
	return result.Format, err
}

// Status returns the status of each node. It first queries all nodes that the client knows, in
// parallel. It then queries any other members that those nodes report. The result includes the
// endpoints that did not respond, except discovered ones whose nodes have left the cluster. Status
// fails only if no node returns its status. The result is sorted by ID and then by endpoint. A node that the
// cluster has recorded as absent gets half a second to respond. A user sees only the groups on which it has a right.
//
// A node of another cluster counts as unreachable, with ErrWrongCluster. If the client has no cluster yet, because
// its endpoints are of two, Status returns the nodes of both together with ErrWrongCluster.
func (c *Client) Status(ctx context.Context) ([]NodeStatus, error) {
	return c.afterLookups(ctx, func() ([]NodeStatus, error) { return c.status(ctx, map[string]string{}) })
}

// afterLookups calls ask, which tries each node once. If it fails while a name is still being looked up, it is
// repeated after that lookup.
func (c *Client) afterLookups(ctx context.Context, ask func() ([]NodeStatus, error)) ([]NodeStatus, error) {
	nodes, err := ask()
	if !errors.Is(err, lookup.ErrPending) {
		return nodes, err
	}
	limited, cancel := context.WithTimeout(ctx, c.opts.RetryTimeout)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	for _, n := range nodes {
		host, _, _ := net.SplitHostPort(n.Endpoint)
		if errors.Is(n.Err, lookup.ErrPending) && lookup.System.Await(limited, host).Err == nil {
			return ask()
		}
	}
	return nodes, err
}

// status is Status. absent has the addresses of the members that are known to be absent, by ID, and gets more.
func (c *Client) status(ctx context.Context, absent map[string]string) ([]NodeStatus, error) {
	var nodes []NodeStatus
	for asked := []*endpoint(nil); len(asked) < maxEndpoints; {
		endpoints := slices.DeleteFunc(c.known(), func(e *endpoint) bool {
			return slices.Contains(asked, e) || c.standing(e) == retry.Departed
		})
		if len(endpoints) == 0 {
			break
		}
		nodes = append(nodes, c.statusesOf(ctx, endpoints, absent)...)
		asked = append(asked, endpoints...)
	}
	nodes = oncePerNode(nodes)
	for _, n := range nodes {
		if n.Reachable && n.Err != nil {
			return nodes, n.Err
		}
	}
	failures := []error{ErrUnavailable}
	denied := c.refused()
	for _, n := range nodes {
		if n.Reachable {
			return nodes, nil
		}
		if answer := new(rpc.Error); errors.As(n.Err, &answer) && answer.Code == rpc.CodeDenied {
			denied = publicError(answer)
		}
		failures = append(failures, n.Err)
	}
	if denied != nil {
		return nodes, denied
	}
	return nodes, errors.Join(failures...)
}

// statusContext limits the wait for a node that hangs to a third of the call's time.
func (c *Client) statusContext(ctx context.Context) (context.Context, context.CancelFunc) {
	left := c.opts.RetryTimeout
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	return context.WithTimeout(ctx, left/3)
}

// briefStatus is Status for a call that has further steps.
func (c *Client) briefStatus(ctx context.Context) ([]NodeStatus, error) {
	return c.afterLookups(ctx, func() ([]NodeStatus, error) {
		ctx, cancel := c.statusContext(ctx)
		defer cancel()
		return c.status(ctx, map[string]string{})
	})
}

// statusesOf asks nodes in parallel and learns the endpoints that they name. It adds the addresses of absent
// members to absent, and does not wait long for those, as dialing a host that is gone takes until a timeout.
func (c *Client) statusesOf(ctx context.Context, endpoints []*endpoint, absent map[string]string) (nodes []NodeStatus) {
	answers := make(chan NodeStatus, len(endpoints))
	awaited := map[string]context.CancelFunc{}
	for _, e := range endpoints {
		own, cancel := context.WithCancel(ctx)
		defer cancel()
		awaited[e.address] = cancel
		go func() { answers <- c.statusOf(own, e) }()
	}
	for range endpoints {
		for _, address := range absent {
			if cancel := awaited[address]; cancel != nil {
				defer time.AfterFunc(absentGrace, cancel).Stop()
				delete(awaited, address)
			}
		}
		n := <-answers
		if errors.Is(n.Err, context.Canceled) && ctx.Err() == nil {
			n.Err = fmt.Errorf("%w: %s does not respond, and its node is absent from the cluster", ErrUnavailable, n.Endpoint)
		}
		maps.Copy(absent, n.absentMembers())
		for _, g := range n.Groups {
			for _, m := range g.Members {
				c.learn(m.ID, m.Client)
			}
		}
		if len(n.Groups) == 1 && n.Groups[0].Name == "" { // It stands for the groups that the user may not see.
			n.Groups = nil
			n.Report.Groups = nil
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func (c *Client) statusOf(ctx context.Context, e *endpoint) NodeStatus {
	var s rpc.NodeStatus
	r := newRequest("", rpc.VerbStatus, &rpc.Empty{}, &s)
	err := c.attempt(ctx, e, r)
	if errors.As(err, new(*rpc.RefusedError)) && c.askFullPort(ctx, e, r) {
		err = nil
	}
	reachable := err == nil
	if foreign, ok := errors.AsType[*foreignError](err); ok {
		err = fmt.Errorf("%w: %s: %w", ErrWrongCluster, e.address, foreign)
	} else if errors.Is(err, ErrWrongCluster) { // The client has no cluster, so show both sides.
		err = errors.Unwrap(err)
		if conn, failed := e.handshake(ctx); failed == nil {
			defer conn.Close()
			reachable = c.attemptOn(ctx, conn, r) == nil
		}
	}
	if !reachable {
		return NodeStatus{Endpoint: e.address, Err: err}
	}
	n := NodeStatus{
		Endpoint:  e.address,
		Reachable: true,
		Err:       err,
		ID:        s.ID,
		PID:       int(s.PID),
		Version:   s.Version,
		Client:    s.Client,
		Peer:      s.Peer,
		Admin:     s.Admin,
		Dir:       s.Dir,
		Format:    s.Format,
		Unready:   s.Unready,
		Report:    model.NodeStatus(s),
	}
	for _, g := range s.Groups {
		n.Groups = append(n.Groups, GroupStatus{
			ID:        g.ID,
			Name:      g.Name,
			Role:      g.Role,
			Term:      g.Term,
			Leader:    g.Leader,
			Commit:    model.Index(g.Commit),
			Applied:   model.Index(g.Applied),
			Synced:    model.Index(g.Synced),
			First:     model.Index(g.First),
			Last:      model.Index(g.Last),
			Position:  g.Position,
			Checksum:  g.Checksum,
			Ready:     g.Ready,
			DiskFull:  g.DiskFull,
			Problem:   g.Problem,
			Machine:   g.Engine,
			Format:    g.Format,
			Unready:   g.Unready,
			Revision:  model.Revision(g.Revision),
			Compacted: model.Revision(g.Compacted),
			Members:   membersFrom(g.Members),
		})
	}
	return n
}

// askFullPort asks for the status on a connection that a node accepts even if it has too many. It reports success.
func (c *Client) askFullPort(ctx context.Context, e *endpoint, r request) bool {
	opts := e.connOptions()
	opts.OnlyStatus = true
	conn, err := e.dialAnyFamily(ctx, opts)
	if err != nil {
		return false
	}
	defer conn.Close()
	if c.lineage.Load() != nil && !c.mayUse(conn) {
		return false
	}
	e.mu.Lock()
	e.local = conn.IsLocal() // Without that, Status would skip the loopback addresses of the other nodes.
	e.mu.Unlock()
	return c.attemptOn(ctx, conn, r) == nil
}

// silentEndpoints continues an error's text with the addresses that gave no status, if there are any.
func silentEndpoints(nodes []NodeStatus) (text string) {
	for _, n := range nodes {
		if !n.Reachable {
			text += "; can't reach " + n.Endpoint
		}
	}
	return text
}

// oncePerNode sorts the nodes and drops duplicate responses from the same node.
func oncePerNode(nodes []NodeStatus) []NodeStatus {
	slices.SortFunc(nodes, func(a, b NodeStatus) int {
		if c := strings.Compare(a.ID, b.ID); c != 0 {
			return c
		}
		return strings.Compare(a.Endpoint, b.Endpoint)
	})
	return slices.CompactFunc(nodes, func(a, b NodeStatus) bool { return a.Err == nil && b.Err == nil && a.ID == b.ID })
}
