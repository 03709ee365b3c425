package etcd

import (
	"context"
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/api/v3/version"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maintenance implements the Maintenance service.
type maintenance struct {
	pb.UnimplementedMaintenanceServer
	*Server
	sizes sizes
}

func (m *maintenance) status(ctx context.Context) (kv.Status, error) {
	request := m.request(ctx, service.OpStatus)
	return serve(ctx, m.Server, &request, func(ctx context.Context, _ service.Group) (kv.Status, error) {
		return m.store.Status(ctx)
	})
}

// Status returns this node's status. The version is that of the etcd API.
func (m *maintenance) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	st, err := m.status(ctx)
	if err != nil {
		return nil, err
	}
	size, inUse := m.sizes.report(kvmachine.Of(bridge.Group(m.group)), m.storedBytes(st))
	response := &pb.StatusResponse{Header: m.header(), Version: version.Version, StorageVersion: "3.6.0",
		DbSize: size, DbSizeInUse: inUse,
		RaftIndex: uint64(st.Last), RaftTerm: uint64(st.Role.Term), RaftAppliedIndex: uint64(st.Applied)}
	if st.Role.Leader != "" {
		response.Leader = idOf(string(st.Role.Leader.Name()))
	}
	if self, ok := bridge.Group(m.group).Self(); ok {
		response.IsLearner = !self.Voter
	}
	response.Errors = statusErrors(st, idOf(m.opts.Node))
	return response, nil
}

// storedBytes returns the size of the log and the newest snapshot.
func (m *maintenance) storedBytes(st kv.Status) int64 {
	return max(int64(st.Position)-int64(m.group.Ledger().Base().Position), 0) + int64(m.group.SnapshotBytes())
}

// statusErrors lists a member's problems in etcd's words and order.
func statusErrors(st kv.Status, member uint64) (problems []string) {
	if st.Role.Leader == "" {
		problems = append(problems, rpctypes.ErrNoLeader.Error())
	}
	if st.DiskFull {
		problems = append(problems, fmt.Sprintf("memberID:%d alarm:NOSPACE", member))
	}
	return problems
}

// Alarm lists the active alarms. An alarm clears by itself when there is disk space again.
func (m *maintenance) Alarm(ctx context.Context, r *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	if r.Action == pb.AlarmRequest_ACTIVATE {
		return nil, rpctypes.ErrGRPCNotCapable
	}
	st, err := m.status(ctx)
	if err != nil {
		return nil, err
	}
	response := &pb.AlarmResponse{Header: m.header()}
	if st.DiskFull {
		response.Alarms = append(response.Alarms,
			&pb.AlarmMember{MemberID: idOf(m.opts.Node), Alarm: pb.AlarmType_NOSPACE})
	}
	return response, nil
}

// Defragment only changes the sizes that Status reports: space is freed in the background.
func (m *maintenance) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	if _, err := m.status(ctx); err != nil {
		return nil, err
	}
	m.sizes.defragment(m.ctx, kvmachine.Of(bridge.Group(m.group)))
	return &pb.DefragmentResponse{Header: m.header()}, nil
}

// HashKV returns the hash of the keys and values at a revision. It is the same on all nodes, but
// differs from etcd's.
func (m *maintenance) HashKV(ctx context.Context, r *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	request := m.request(ctx, service.OpHash)
	request.Level = &kv.Local
	return serve(ctx, m.Server, &request, func(ctx context.Context, g service.Group) (*pb.HashKVResponse, error) {
		if r.Revision == revisionOffset { // the store was empty
			response := &pb.HashKVResponse{Header: m.header(), CompactRevision: r.Revision, HashRevision: r.Revision}
			return response, m.checkEmpty(ctx, kv.Local)
		}
		opts := kv.GetOptions{Revision: kv.Latest, Level: kv.Local}
		if r.Revision > 0 {
			opts.Revision = inRevision(r.Revision)
		}
		view, err := g.Store.View(ctx, opts)
		if err != nil {
			return nil, err
		}
		hash, err := view.Hash(ctx)
		if err != nil {
			return nil, err
		}
		compacted, _ := kvmachine.Revisions(bridge.Group(m.group))
		return &pb.HashKVResponse{Header: m.header(), Hash: binary.LittleEndian.Uint32(hash),
			CompactRevision: outRevision(compacted), HashRevision: outRevision(view.Revision())}, nil
	})
}

// MoveLeader transfers the leadership.
func (m *maintenance) MoveLeader(ctx context.Context, r *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	request := m.request(ctx, service.OpTransfer)
	if m.group.Role().Role != raft.Leader {
		request.Invalid = rpctypes.ErrGRPCNotLeader
	}
	err := m.run(ctx, &request, func(ctx context.Context) error {
		c := m.group.Members().Configuration
		for _, member := range c.Members {
			if idOf(string(clusterinfo.Label(c, member.ID))) == r.TargetID {
				request.Change = "to " + string(member.ID)
				return m.store.Transfer(ctx, member.ID)
			}
		}
		return rpctypes.ErrGRPCBadLeaderTransferee
	})
	return &pb.MoveLeaderResponse{Header: m.header()}, err
}
