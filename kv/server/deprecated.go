package server

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
)

// NodeStatus is the status of a node, as returned by Status.
//
// Deprecated: use model.NodeStatus and Report.
type NodeStatus struct {
	ID      string        `json:"id"`
	PID     int64         `json:"pid"`
	Version string        `json:"version"`
	Client  string        `json:"client"`
	Peer    string        `json:"peer"`
	Admin   string        `json:"admin"`
	Dir     string        `json:"dir"`
	Groups  []GroupStatus `json:"groups"`
}

// GroupStatus is a replica's state.
//
// Deprecated: use model.GroupStatus.
type GroupStatus struct {
	ID        uint64 `json:"id"`
	Name      string `json:"name"`
	Role      string `json:"role"`
	Term      uint64 `json:"term"`
	Leader    string `json:"leader"`
	Ready     bool   `json:"ready"`
	Commit    uint64 `json:"commit"`
	Applied   uint64 `json:"applied"`
	Synced    uint64 `json:"synced"`
	First     uint64 `json:"first"`
	Last      uint64 `json:"last"`
	Position  uint64 `json:"position"`
	Checksum  uint32 `json:"checksum"`
	DiskFull  bool   `json:"disk_full,omitempty"`
	Problem   string `json:"problem,omitempty"`
	Engine    string `json:"engine,omitempty"`
	Revision  uint64 `json:"revision,omitempty"`
	Compacted uint64 `json:"compacted,omitempty"`
}

// Status returns the result of Report as a NodeStatus.
//
// Deprecated: use Report.
func (s *Server) Status(ctx context.Context) NodeStatus {
	r := s.Report(ctx)
	out := NodeStatus{
		ID: r.ID, PID: r.PID, Version: r.Version, Client: r.Client, Peer: r.Peer, Admin: r.Admin, Dir: r.Dir,
		Groups: []GroupStatus{},
	}
	for _, g := range r.Groups {
		out.Groups = append(out.Groups, GroupStatus{ID: g.ID, Name: g.Name,
			Role: g.Role, Term: g.Term, Leader: g.Leader, Ready: g.Ready,
			Commit: g.Commit, Applied: g.Applied, Synced: g.Synced,
			First: g.First, Last: g.Last, Position: g.Position, Checksum: g.Checksum,
			DiskFull: g.DiskFull, Problem: g.Problem, Engine: g.Engine, Revision: g.Revision, Compacted: g.Compacted})
	}
	return out
}

// Foreign describes a request that arrived over another protocol, such as etcd's. Its fields hold
// the equivalent request in LedgerKV's client protocol.
//
// Deprecated: it exposes internal types, and package kv/etcd no longer needs it.
type Foreign struct {
	Who   rpc.Credentials
	Verb  rpc.Verb
	Group string
	Args  rpc.Message
	// Address is the client's address, for logging. It may be empty.
	Address string
}

func (f Foreign) request() service.Request {
	r := service.Request{
		Caller: service.Caller{Port: monitor.Etcd, Who: f.Who, Address: f.Address},
		Group:  f.Group, Forward: true,
	}
	args := newArgs(&r, f.Verb)
	if f.Args != nil {
		args = f.Args
	}
	_ = describe(&r, args) // Validating is up to the caller.
	return r
}

// Allow calls the function do if the client has the rights that request f needs. The function can
// fail without effect because access rights changed in the meantime. In that case, Allow checks the
// request again. If the request is still allowed, Allow calls the function again.
//
// Deprecated: see Foreign.
func (s *Server) Allow(ctx context.Context, f Foreign, do func(ctx context.Context) error) error {
	r := f.request()
	r.Level = nil // do reads at its own level
	_, err := service.Do(ctx, s.svc, &r, func(ctx context.Context, _ service.Group) (any, error) {
		return nil, do(ctx)
	})
	return err
}

// AllowStream returns a value that rechecks the caller's rights during a streaming response. Call
// AllowStream after [Server.Allow] has accepted the request.
//
// Deprecated: see Foreign.
func (s *Server) AllowStream(f Foreign) *rights.Stream {
	r := f.request()
	return s.svc.Stream(&r)
}

// IsDenied reports whether an error of Allow or AllowStream means that access was denied.
//
// Deprecated: see Foreign.
func IsDenied(err error) bool { return errcode.Of(err) == rpc.CodeDenied }

// Answer converts an error of a store, a group or a log into the error that is sent to the client.
//
// Deprecated: it returns an internal type.
func Answer(err error) *rpc.Error { return errcode.Wire(err) }
