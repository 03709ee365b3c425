package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Source reads the cluster's snapshots and log records. It implements [archive.Source]. The
// client's user needs the admin right. Most programs call [Client.Backup] instead. Call Describe
// before you read from a Source. Each node that Describe queries postpones trimming its logs until
// the Source is closed, for at most a day. The amount of extra log data that a node keeps is also
// limited. A Source is not safe for concurrent use.
type Source struct {
	client           *Client
	allowUnconfirmed bool
	// cluster is the result of Describe, and providers has the node for each of its readable groups.
	cluster   archive.Cluster
	providers map[string]*provider
	// open are all nodes that hold their logs for this source.
	open []*provider
	// silent is silentEndpoints for the nodes that were last asked.
	silent string
}

// provider is a node that has described its groups, and holds their logs while stream is open.
type provider struct {
	endpoint *endpoint
	stream   *rpc.Stream
	*rpc.ExportedCluster
}

// Source returns a [Source] that reads all groups of the cluster, for a backup. The caller must
// close the Source.
func (c *Client) Source() *Source { return &Source{client: c} }

// Close lets the nodes resume the log trimming that [Source.Describe] postponed.
func (s *Source) Close() {
	for _, p := range s.open {
		p.stream.Close()
	}
	s.open, s.providers = nil, nil
}

// Describe returns the cluster's groups and the commit index of each group. It queries the nodes
// one by one, and stops once it has found an up-to-date replica of each group. One node may not be
// enough: while a group is being added, for example, only some nodes have that group.
func (s *Source) Describe(ctx context.Context) (archive.Cluster, error) {
	previous := Source{open: s.open}
	defer previous.Close() // release the old holds only after the new ones are in place
	s.open, s.providers = nil, nil
	var failure error
	err := s.retry(ctx, func() (again bool, _ error) {
		nodes, groups, err := s.candidates(ctx)
		if err != nil {
			return !errors.Is(err, ErrDenied) && !errors.Is(err, ErrWrongCluster), err
		}
		for _, e := range nodes {
			if _, err = s.connect(ctx, e); err != nil {
				failure, again = err, again || transient(err)
			} else if s.choose(groups) {
				break
			}
		}
		if len(s.open) == 0 {
			return again, failure
		}
		return false, ctx.Err()
	})
	return s.cluster, err
}

// retry calls attempt, with backoff, as long as it returns again. It stops Options.RetryTimeout
// after the first failure.
func (s *Source) retry(ctx context.Context, attempt func() (again bool, err error)) error {
	var call retry.Call
	var deadline time.Time
	for {
		again, err := attempt()
		if deadline.IsZero() {
			deadline = time.Now().Add(s.client.opts.RetryTimeout)
		}
		switch {
		case !again:
			return err
		case time.Now().After(deadline):
			return abandoned(errRetryTimeout, err)
		}
		if stopped := s.client.wait(ctx, &call); stopped != nil {
			return abandoned(stopped, err)
		}
	}
}

// transient reports whether a request that has failed may succeed later at the same node.
func transient(err error) bool {
	if answer, ok := errors.AsType[*rpc.Error](err); ok {
		codes := []rpc.Code{rpc.CodeNotLeader, rpc.CodeBusy, rpc.CodeClosed, rpc.CodeTimeout, rpc.CodeUnavailable}
		return slices.Contains(codes, answer.Code)
	}
	_, lost := errors.AsType[*rpc.CallError](err)
	return lost
}

// candidates returns the nodes that respond, those with the fewest problems first. It also returns
// the IDs of the groups that any of them has, by name.
func (s *Source) candidates(ctx context.Context) (endpoints []*endpoint, groups map[string]uint64, err error) {
	nodes, err := s.client.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	s.silent = silentEndpoints(nodes)
	problems := func(n NodeStatus) (count int) {
		for _, g := range n.Groups {
			if g.Leader == "" || g.Unready != "" || g.Problem != "" || g.DiskFull {
				count++
			}
		}
		return count
	}
	slices.SortStableFunc(nodes, func(a, b NodeStatus) int { return problems(a) - problems(b) })
	groups = map[string]uint64{}
	for _, n := range nodes {
		for _, g := range n.Groups {
			groups[g.Name] = g.ID
		}
		if e := s.client.endpointAt(n.Endpoint); n.Reachable && e != nil {
			endpoints = append(endpoints, e)
		}
	}
	return endpoints, groups, nil
}

// connect asks a node to describe its groups and to hold their logs.
func (s *Source) connect(ctx context.Context, e *endpoint) (*provider, error) {
	conn, err := e.connect(ctx)
	if err != nil {
		return nil, &rpc.CallError{Err: err}
	}
	stream, part, err := s.request(ctx, conn, "", &rpc.ExportArgs{Kind: rpc.ExportGroups})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e.address, err)
	}
	if part.Cluster == nil {
		stream.Close()
		return nil, fmt.Errorf("%w: %s did not describe its groups", ErrFailed, e.address)
	}
	p := &provider{e, stream, part.Cluster}
	s.open = append(s.open, p)
	return p, nil
}

// group returns nil if the node does not know the group.
func (p *provider) group(name string) *rpc.ExportedGroup {
	if i := slices.IndexFunc(p.Groups, func(g rpc.ExportedGroup) bool { return g.Name == name }); i >= 0 {
		return &p.Groups[i]
	}
	return nil
}

func confirmed(g *rpc.ExportedGroup) bool { return g != nil && g.Problem == "" && !g.Unconfirmed }

// better reports whether a backup should prefer replica a to b.
func better(a, b *rpc.ExportedGroup) bool {
	if a.ID != b.ID { // The older group of this name was dropped.
		return a.ID > b.ID
	}
	if a.Problem != "" || confirmed(b) {
		return false
	}
	ahead := cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.Commit, b.Commit)) > 0
	return b.Problem != "" || confirmed(a) || ahead
}

// choose selects the best open node for each group, and reports whether all are confirmed.
func (s *Source) choose(groups map[string]uint64) (complete bool) {
	s.describeCluster()
	s.providers = map[string]*provider{}
	for _, p := range s.open {
		for i := range p.Groups {
			g := &p.Groups[i]
			best := s.providers[g.Name]
			if s.belongs(p) && s.exists(g.ID) && (best == nil || better(g, best.group(g.Name))) {
				s.providers[g.Name] = p
			}
		}
	}
	complete = true
	for name, p := range s.providers {
		g := p.group(name)
		state := archive.GroupState{Commit: raft.Index(g.Commit), Revision: g.Revision, Group: archive.Group{
			ID: raft.GroupID(g.ID), Name: name, Kind: archive.GroupKind(g.Kind), SegmentSize: g.SegmentSize,
		}}
		state.Placement = (*archive.Placement)(g.Placement)
		state.Ages = string(g.Ages)
		switch {
		case g.Problem != "":
			state.Err = fmt.Errorf("%w: %s: %s%s", ErrUnavailable, p.endpoint.address, g.Problem, s.silent)
		case g.Unconfirmed && s.allowUnconfirmed:
			s.cluster.Unconfirmed = true
		case g.Unconfirmed:
			state.Err = archive.ErrNoMajority
		}
		s.cluster.Groups = append(s.cluster.Groups, state)
		complete = complete && confirmed(g)
	}
	for name, id := range groups {
		if s.providers[name] == nil && s.exists(id) {
			complete = false
			s.cluster.Groups = append(s.cluster.Groups, archive.GroupState{
				Group: archive.Group{ID: raft.GroupID(id), Name: name},
				Err:   fmt.Errorf("%w: the nodes that have it can't be read", ErrUnavailable),
			})
		}
	}
	slices.SortFunc(s.cluster.Groups, func(a, b archive.GroupState) int { return cmp.Compare(a.ID, b.ID) })
	return complete
}

// describeCluster sets all of s.cluster but its groups, from the nodes of the newest timeline.
func (s *Source) describeCluster() {
	newest := slices.MaxFunc(s.open, func(a, b *provider) int { return cmp.Compare(a.Timeline, b.Timeline) })
	s.cluster = archive.Cluster{Name: newest.Name, Timeline: newest.Timeline}
	for _, p := range s.open {
		if s.belongs(p) && s.cluster.Lineage == nil {
			s.cluster.Lineage = p.Lineage
			s.cluster.Rehearsal = p.Rehearsal
		}
		if s.belongs(p) && s.cluster.Existing == nil {
			for _, g := range p.Existing {
				s.cluster.Existing = append(s.cluster.Existing, raft.GroupID(g.ID))
			}
		}
	}
}

// exists is false for a group that is known to be dropped, or not to have started.
func (s *Source) exists(id uint64) bool {
	return s.cluster.Existing == nil || slices.Contains(s.cluster.Existing, raft.GroupID(id))
}

// belongs reports whether a node is in the cluster and timeline that Describe returned.
func (s *Source) belongs(p *provider) bool {
	return p.Name == s.cluster.Name && p.Timeline == s.cluster.Timeline
}

// withProvider calls read with the node that provides a group. After a failure it continues at a node whose
// replica a majority has confirmed since, and which therefore has the same entries.
func (s *Source) withProvider(ctx context.Context, group string, read func(*rpc.Conn) error) error {
	p := s.providers[group]
	if p == nil {
		return fmt.Errorf("%w: Source.Describe has not named %.256q", ErrNoGroup, group)
	}
	return s.retry(ctx, func() (bool, error) {
		failure := read(p.stream.Conn())
		if failure == nil || ctx.Err() != nil || !confirmed(p.group(group)) {
			return false, failure // other nodes may lack the entries of an unconfirmed replica
		}
		nodes, _, _ := s.candidates(ctx) // if there are none, the first failure is more informative
		for _, e := range nodes {
			if e == p.endpoint && !transient(failure) {
				continue
			}
			other, err := s.connect(ctx, e)
			if err != nil {
				continue
			}
			if s.belongs(other) && confirmed(other.group(group)) && read(other.stream.Conn()) == nil {
				s.providers[group] = other
				return false, nil
			}
			other.stream.Close()
			s.open = s.open[:len(s.open)-1]
		}
		return transient(failure), failure
	})
}
