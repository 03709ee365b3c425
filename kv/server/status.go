package server

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The values of [model.GroupStatus.Role] for a replica that is not running.
const (
	// roleStopped means that the replica has stopped or could not be opened.
	roleStopped = "stopped"
	// roleOpening means that the replica is being opened.
	roleOpening = "opening"
)

// Report returns the status of the node and its groups. It waits at most a second for the replicas
// to report their status.
func (s *Server) Report(ctx context.Context) model.NodeStatus {
	self := s.self()
	out := model.NodeStatus{ID: string(self.ID), PID: int64(os.Getpid()), Version: s.opts.Version,
		Client: self.Client, Peer: self.Peer, Admin: self.Admin, Dir: s.opts.Dir,
		Groups: []model.GroupStatus{}, Format: config.HighestFormat, Etcd: onHostOf(s.opts.Etcd, self.Client),
		Auth: s.svc.HadUsers()}
	if n := s.node.Load(); n != nil {
		out.Format = n.Format()
		out.Cluster = new(clusterinfo.Of(n))
	}
	out.DiskFree, out.DiskTotal = s.diskFree.Load(), s.diskTotal.Load()
	out.Requests, out.UptimeSeconds = s.monitor.Answered(), uint64(s.monitor.Uptime().Seconds())
	reasons, warnings := map[string]string{}, map[string]string{} // by group, "" for the node
	findings, problems := s.monitor.Diagnose()
	out.Problems = problems
	for _, f := range findings {
		to := reasons
		if f.Level == monitor.Warning {
			to = warnings
		}
		to[f.Group] = strings.TrimPrefix(to[f.Group]+"\n"+f.Text, "\n")
	}
	out.Unready, out.Warning = reasons[""], warnings[""]
	for _, r := range s.monitor.Statuses(ctx) {
		g := s.group(r.Group.Name)
		if g == nil {
			continue // a host's group that this server doesn't serve
		}
		st := s.groupStatus(&r)
		st.Engine = g.Engine
		st.Unready, st.Warning = reasons[r.Group.Name], warnings[r.Group.Name]
		if st.Role == roleOpening {
			st.Problem = st.Unready
		}
		if r.StatusErr != nil && st.Unready == "" && out.Unready == "" { // No check has noticed it yet.
			stalled := diagnosis.Found(diagnosis.ReplicaStalled, model.SeverityProblem, out.ID, st.Name, st.Problem)
			out.Problems = slices.Insert(out.Problems, 0, stalled)
		}
		out.Groups = append(out.Groups, st)
	}
	return out
}

// statusFor returns the part of the status that a client may see.
func (s *Server) statusFor(ctx context.Context, who rpc.Credentials) *rpc.NodeStatus {
	whole := s.Report(ctx)
	status := s.svc.Sight(who).Status(whole)
	if len(status.Groups) == 0 && len(whole.Groups) > 0 {
		// Clients find the other nodes in a group's members. They also take a cluster without a leader for gone, and
		// would leave it for a trial restore. So they get a group without a name.
		status.Groups = []model.GroupStatus{{Leader: whole.Groups[0].Leader, Members: whole.Groups[0].Members}}
	}
	return (*rpc.NodeStatus)(&status)
}

// groupStatus returns as much of a replica's status as is known, even if it has stopped or stalled.
func (s *Server) groupStatus(r *monitor.Status) model.GroupStatus {
	out := model.GroupStatus{ID: uint64(r.Group.ID), Name: r.Group.Name}
	if r.Group.Group == nil {
		out.Role = roleOpening
		if r.Err != nil {
			out.Role, out.Problem = roleStopped, r.Err.Error()
		}
		out.Members = s.membersOf(raft.Configuration{})
		return out
	}
	st := &r.Status
	out.Role, out.Term, out.Ready = st.Role.Role.String(), uint64(st.Role.Term), st.Role.Ready
	out.Leader = string(st.Role.Leader.Name())
	out.Commit, out.Applied, out.Synced = uint64(st.Commit), uint64(st.Applied), uint64(st.Synced)
	out.First, out.Last, out.Position, out.Checksum = uint64(st.First), uint64(st.Last), uint64(st.Position), st.Checksum
	out.DiskFull, out.Format = st.DiskFull, st.Format
	if st.Role.Err != nil {
		out.Role, out.Problem = roleStopped, st.Role.Err.Error()
	} else if err := errors.Join(st.StateLost, r.StatusErr); err != nil {
		out.Problem = err.Error()
	}
	if m, ok := r.Group.Group.Machine().(*kvmachine.Machine); ok {
		out.Revision, out.Compacted = uint64(m.Revision()), uint64(m.Compacted())
	}
	out.LogBytes = r.LogBytes()
	out.LastTerm = uint64(r.Group.Group.Ledger().Last().Term)
	out.Members = s.membersOf(st.Members.Configuration)
	if st.Role.Role == raft.Leader {
		s.addProgress(out.Members, st)
	}
	return out
}

// Reports returns the last status that each node of the cluster has reported, by node ID. It may wait briefly for
// the first answers. The status of a node that has not answered is empty.
func (i internals) Reports(ctx context.Context) map[string]model.NodeStatus {
	reports := map[string]model.NodeStatus{}
	for _, n := range i.server.overview.Look(ctx).Nodes {
		reports[n.ID] = n.Status
	}
	return reports
}
