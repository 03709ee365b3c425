package server

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server/overview"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The roles in the status of a replica that takes no part.
const (
	// RoleStopped: it has stopped, or could not be opened.
	RoleStopped = "stopped"
	// RoleOpening: it is being opened.
	RoleOpening = "opening"
)

// statusWait bounds the wait for a group's owner: a status is wanted most when something is stuck.
const statusWait = time.Second

// Report says how the node and its groups are. It waits for replicas that stand still, a second at
// most.
func (s *Server) Report(ctx context.Context) model.NodeStatus {
	self := s.opts.member(s.opts.ID)
	out := model.NodeStatus{ID: string(self.ID), PID: int64(os.Getpid()), Version: s.opts.Version, Client: self.Client, Peer: self.Peer,
		Admin: self.Admin, Dir: s.opts.Dir, Groups: []model.GroupStatus{}, Format: node.HighestFormat, Etcd: s.opts.Etcd}
	if n := s.node.Load(); n != nil {
		out.Format = n.Format()
	}
	out.DiskFree, out.DiskTotal = s.diskFree.Load(), s.diskTotal.Load()
	out.Requests, out.UptimeSeconds = s.opts.Metrics.allAnswered(), uint64(time.Since(s.opts.Metrics.start).Seconds())
	reasons, warnings := map[string]string{}, map[string]string{} // by group, "" for the node
	for _, f := range s.findings() {
		to := reasons
		if f.warning {
			to = warnings
		}
		to[f.groupName] = strings.TrimPrefix(to[f.groupName]+"\n"+f.text, "\n")
	}
	out.Unready, out.Warning = reasons[""], warnings[""]
	for _, r := range s.replicas(ctx) {
		st := s.groupStatus(&r)
		st.Unready, st.Warning = reasons[r.Name], warnings[r.Name]
		out.Groups = append(out.Groups, st)
	}
	return out
}

// groupStatus says how a replica is, as far as it can be told: a replica that is stopped or stuck
// has a status too.
func (s *Server) groupStatus(r *replica) model.GroupStatus {
	out := model.GroupStatus{ID: uint64(r.ID), Name: r.Name, Engine: r.Engine}
	if !r.open() {
		if out.Role, out.Problem = RoleOpening, s.findingOf(r.served).text; r.Err != nil {
			out.Role, out.Problem = RoleStopped, r.Err.Error()
		}
		out.Members = s.membersOf(raft.Configuration{})
		return out
	}
	st := &r.status
	out.Role, out.Term, out.Leader, out.Ready = st.Role.Role.String(), uint64(st.Role.Term), string(st.Role.Leader), st.Role.Ready
	out.Commit, out.Applied, out.Synced = uint64(st.Commit), uint64(st.Applied), uint64(st.Synced)
	out.First, out.Last, out.Position, out.Checksum = uint64(st.First), uint64(st.Last), uint64(st.Position), st.Checksum
	out.DiskFull, out.Format = st.DiskFull, st.Format
	if st.Role.Err != nil {
		out.Role, out.Problem = RoleStopped, st.Role.Err.Error()
	} else if err := errors.Join(st.StateLost, r.statusErr); err != nil {
		out.Problem = err.Error()
	}
	if m, ok := r.Group.Group.Machine().(*kvmachine.Machine); ok {
		out.Revision, out.Compacted = uint64(m.Revision()), uint64(m.Compacted())
	}
	out.LogBytes = out.Position - min(out.Position, uint64(r.Group.Group.Ledger().Base().Position))
	out.Members = s.membersOf(st.Members.Configuration)
	if st.Role.Role == raft.Leader {
		s.addProgress(out.Members, st)
	}
	return out
}

// Look gives the state of the whole cluster, as the first page of the admin port shows it. Only the
// first call in a while blocks, for less than half a second.
func (s *Server) Look(ctx context.Context) *overview.Cluster { return s.overview.Look(ctx) }
