package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// handler adapts the Server to package rpc.
type handler struct{ *Server }

// Handle decodes a request, passes it through the service and encodes its error.
func (h handler) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	r := requests.Get().(*service.Request)
	if !call.Verb.Streams() { // a stream may use it after Handle has returned
		defer recycle(r)
	}
	*r = service.Request{
		Caller: service.Caller{Port: monitor.Client, Who: call.Credentials(), Address: call.Remote(),
			Process: call.Process()},
		Group: call.Group, GroupID: node.GroupID(call.GroupID), Session: call.Session, Forward: call.Forward,
	}
	args := newArgs(r, call.Verb)
	r.Who.Embedded = h.isFromMember(call, r.Op)
	r.Who.Node = r.Who.Node || h.hasPass(call, r.Op)
	if args != nil {
		r.Invalid = call.Decode(args)
	}
	if r.Invalid == nil {
		r.Invalid = describe(r, args)
	}
	result, err := service.Do(ctx, h.svc, r, func(ctx context.Context, g service.Group) (rpc.Message, error) {
		if r.Op.OnCluster() {
			return h.serveCluster(ctx, r, call, args)
		}
		if err := cmp.Or(call.CheckLineage(), checkNotRemoved(call, g)); err != nil {
			return nil, err
		}
		if g.Replica != nil {
			call.ServedBy(uint64(g.Replica.ID()))
		}
		return h.call(ctx, r, g, call, args)
	})
	if errors.Is(err, service.ErrAbsent) {
		err = h.locate(ctx, r.Group, r.GroupID, h.svc.Sight(r.Who).Names(""))
		err = cmp.Or(call.CheckLineage(), err)
	}
	if err != nil {
		return nil, h.translate(unlessNewMember(call, r.Op, err))
	}
	if h.hasLeftDuringRead(r, call) {
		return nil, rights.Unknown()
	}
	return result, nil
}

// requests pools the largest allocation of a call.
var requests = sync.Pool{New: func() any { return new(service.Request) }}

func recycle(r *service.Request) {
	*r = service.Request{}
	requests.Put(r)
}

// verbs has the operation and the arguments of each verb. describe may refine the operation.
var verbs = [rpc.Verbs]struct {
	op   service.Op
	args func() rpc.Message
}{
	rpc.VerbPut:          {service.OpPut, empty[rpc.PutArgs]},
	rpc.VerbGet:          {service.OpGet, empty[rpc.GetArgs]},
	rpc.VerbDelete:       {service.OpDelete, empty[rpc.DeleteArgs]},
	rpc.VerbRange:        {service.OpRange, empty[rpc.RangeArgs]},
	rpc.VerbTxn:          {service.OpTxn, empty[rpc.TxnArgs]},
	rpc.VerbCompact:      {service.OpCompact, empty[rpc.CompactArgs]},
	rpc.VerbSwap:         {service.OpSwap, empty[rpc.SwapArgs]},
	rpc.VerbAppend:       {service.OpAppend, empty[rpc.AppendArgs]},
	rpc.VerbLogGet:       {service.OpLogGet, empty[rpc.LogGetArgs]},
	rpc.VerbLogFollow:    {service.OpLogFollow, empty[rpc.LogFollowArgs]},
	rpc.VerbStatus:       {service.OpStatus, nil},
	rpc.VerbTransfer:     {service.OpTransfer, empty[rpc.TransferArgs]},
	rpc.VerbMembers:      {service.OpMembers, empty[rpc.MembersArgs]},
	rpc.VerbHash:         {service.OpHash, empty[rpc.HashArgs]},
	rpc.VerbChange:       {service.OpChangeMembers, empty[rpc.ChangeArgs]},
	rpc.VerbFormat:       {service.OpRaiseFormat, empty[rpc.FormatArgs]},
	rpc.VerbWatch:        {service.OpWatch, empty[rpc.WatchArgs]},
	rpc.VerbGrant:        {service.OpGrant, empty[rpc.GrantArgs]},
	rpc.VerbRenew:        {service.OpRenew, empty[rpc.RenewArgs]},
	rpc.VerbRevoke:       {service.OpRevoke, empty[rpc.RevokeArgs]},
	rpc.VerbLeases:       {service.OpListLeases, empty[rpc.LeasesArgs]},
	rpc.VerbAppendBatch:  {service.OpAppendBatch, empty[rpc.AppendBatchArgs]},
	rpc.VerbAccess:       {service.OpAccess, empty[rpc.AccessArgs]},
	rpc.VerbChangeAccess: {service.OpChangeAccess, empty[rpc.ChangeAccessArgs]},
	rpc.VerbCheckChange:  {service.OpCheckMembers, empty[rpc.ChangeArgs]},
	rpc.VerbTrim:         {service.OpTrim, empty[rpc.TrimArgs]},
	rpc.VerbReadStream:   {service.OpReadStream, empty[rpc.ReadStreamArgs]},
	rpc.VerbWaitStreams:  {service.OpWaitStreams, empty[rpc.WaitStreamsArgs]},
	rpc.VerbStreams:      {service.OpListStreams, empty[rpc.StreamsArgs]},
	rpc.VerbReportJobs:   {service.OpReportJobs, empty[rpc.ReportJobsArgs]},
	rpc.VerbExport:       {service.OpExport, empty[rpc.ExportArgs]},

	rpc.VerbRaiseRevision: {service.OpRaiseRevision, empty[rpc.RaiseRevisionArgs]},

	rpc.VerbUsage:      {service.OpUsage, empty[rpc.UsageArgs]},
	rpc.VerbBusiest:    {service.OpBusiest, empty[rpc.BusiestArgs]},
	rpc.VerbLocks:      {service.OpLocks, empty[rpc.LocksArgs]},
	rpc.VerbHolders:    {service.OpHolders, empty[rpc.HoldersArgs]},
	rpc.VerbDrain:      {service.OpDrain, empty[rpc.DrainArgs]},
	rpc.VerbRevisionAt: {service.OpRevisionAt, empty[rpc.RevisionAtArgs]},

	rpc.VerbCluster:       {service.OpCluster, nil},
	rpc.VerbCreateGroup:   {service.OpCreateGroup, empty[rpc.NewGroup]},
	rpc.VerbDropGroup:     {service.OpDropGroup, empty[rpc.DropGroupArgs]},
	rpc.VerbRecoverGroup:  {service.OpRecoverGroup, empty[rpc.RecoverGroupArgs]},
	rpc.VerbRestoreGroup:  {service.OpRestoreGroup, empty[rpc.RestoreGroupArgs]},
	rpc.VerbReplaceGroup:  {service.OpReplaceGroup, empty[rpc.RestoreGroupArgs]},
	rpc.VerbCopyGroup:     {service.OpCopyGroup, empty[rpc.RestoreGroupArgs]},
	rpc.VerbCheckRestore:  {service.OpCheckRestore, empty[rpc.RestoreGroupArgs]},
	rpc.VerbChangeCluster: {service.OpChangeCluster, empty[rpc.ChangeArgs]},
}

func empty[T any]() rpc.Message { return any(new(T)).(rpc.Message) }

// newArgs sets the operation of a verb, and returns its arguments to be decoded, nil if it has none.
func newArgs(r *service.Request, verb rpc.Verb) rpc.Message {
	if int(verb) >= len(verbs) || verbs[verb].op == service.OpUnknown {
		r.Invalid = &rpc.Error{Code: rpc.CodeUnsupported, Field: "verb",
			Problem: fmt.Sprintf("this node does not know %v; upgrade it", verb)}
		return nil
	}
	r.Op = verbs[verb].op
	if verbs[verb].args == nil {
		return nil
	}
	return verbs[verb].args()
}

// describe fills in r from the arguments, for the service to check. It validates the arguments of
// reads, which must not wait for an invalid level.
func describe(r *service.Request, args rpc.Message) error {
	switch a := args.(type) {
	case *rpc.GetArgs:
		r.Key, r.Level, r.AnyReplica = a.Key, &a.Level, a.AnyReplica
		r.ReadRevision = a.Revision
		return cmp.Or(model.ValidateKey(a.Key), a.Level.Validate())
	case *rpc.RangeArgs:
		r.From, r.To = a.Bounds()
		r.Level, r.AnyReplica = &a.Level, a.AnyReplica
		r.ReadRevision = a.Revision
		return a.Validate()
	case *rpc.WatchArgs:
		r.From, r.To = kv.RangeOptions{From: a.From, To: a.To}.Bounds()
	case *rpc.PutArgs:
		r.Key, r.Value, r.Lease = a.Key, a.Value, kv.LeaseID(a.Lease)
	case *rpc.SwapArgs:
		r.Key, r.Value = a.Key, a.Value
	case *rpc.DeleteArgs:
		r.Key = a.Key
		if a.Range != nil {
			r.Op = service.OpDeleteRange
			r.From, r.To = a.Range.Bounds()
			return model.Op{Kind: model.OpDeleteRange, Range: *a.Range}.Validate()
		}
	case *rpc.TxnArgs:
		r.Txn = (*service.StoreTxn)(&a.Txn)
		if a.Txn.ReadOnly() {
			r.Level, r.AnyReplica = &a.Txn.Level, a.AnyReplica
		}
		return a.Txn.Validate()
	case *rpc.ReadStreamArgs:
		r.Stream, r.Level, r.AnyReplica = a.Stream, &a.Level, a.AnyReplica
		return cmp.Or(model.ValidateStream(a.Stream), kvop.ValidateStreamRead(a.StreamReadOptions))
	case *rpc.WaitStreamsArgs:
		r.Cursors, r.Level, r.AnyReplica = a.Cursors, &a.Level, a.AnyReplica
		return kvop.ValidateStreamWait(a.StreamWaitOptions)
	case *rpc.StreamsArgs:
		r.Stream, r.Level, r.AnyReplica = a.Prefix, &a.Level, a.AnyReplica
		return kvop.ValidateStreamList(a.StreamListOptions)
	case *rpc.ReportJobsArgs:
		r.Key = []byte(consumerkeys.OfStream(a.Stream) + a.Consumer + "/")
		if a.Periodic {
			r.Key = []byte(consumerkeys.OfPeriodic(a.Stream, a.Consumer))
		}
		return kvop.ValidateJobs(model.JobReport(*a))
	case *rpc.AppendArgs:
		r.Entries, r.EntryBytes = 1, len(a.Body)
	case *rpc.AppendBatchArgs:
		for _, entry := range a.Bodies {
			r.Entries, r.EntryBytes = r.Entries+1, r.EntryBytes+len(entry.Body)
		}
	case *rpc.GrantArgs:
		r.Grant = grantOf(a)
	case *rpc.RenewArgs:
		for _, l := range a.Leases {
			r.Leases = append(r.Leases, kv.LeaseID(l.ID))
		}
	case *rpc.RevokeArgs:
		r.Lease = kv.LeaseID(a.Lease)
	case *rpc.LeasesArgs:
		if r.Lease = kv.LeaseID(a.Lease); r.Lease != 0 {
			r.Op = service.OpInspectLease
		} else if a.ReadLevel != kv.Linearizable {
			r.Level = &a.ReadLevel
			return a.ReadLevel.Validate()
		}
	case *rpc.AccessArgs:
		r.Forward = true // Any replica serves it.
	case *rpc.ExportArgs:
		if (a.Kind == rpc.ExportGroups) != (r.Group == "") { // otherwise a right on one group could hold all logs
			return rpc.BadRequest(rpc.FieldGroup, "expected a group for snapshots and records, and none otherwise")
		}
	default:
		return describeInspection(r, args)
	}
	return nil
}

// call serves a request that the service has allowed.
func (h handler) call(
	ctx context.Context, r *service.Request, g service.Group, call *rpc.Call, args rpc.Message,
) (rpc.Message, error) {
	switch a := args.(type) {
	case *rpc.GetArgs:
		return get(ctx, g.Store, a)
	case *rpc.PutArgs:
		revision, err := g.Store.PutWith(ctx, a.Key, a.Value, kv.PutOptions{Lease: r.Lease})
		return &rpc.PutResult{Revision: uint64(revision)}, err
	case *rpc.RangeArgs:
		return rangeOver(ctx, g.Store, a)
	case *rpc.DeleteArgs:
		return remove(ctx, r, g.Store)
	case *rpc.SwapArgs:
		return swap(ctx, r, g.Store, a)
	case *rpc.TxnArgs:
		return txn(ctx, r, g.Store, a)
	case *rpc.WatchArgs:
		return nil, h.watch(ctx, r, g, call, a)
	case *rpc.ReadStreamArgs:
		return h.readStream(ctx, r, g, call, a)
	case *rpc.WaitStreamsArgs:
		return h.waitStreams(ctx, r, g, call, a)
	case *rpc.StreamsArgs:
		return listStreams(ctx, g.Store, a)
	case *rpc.ReportJobsArgs:
		return &rpc.Empty{}, g.Store.ReportJobs(ctx, model.JobReport(*a))
	case *rpc.CompactArgs:
		return &rpc.Empty{}, g.Store.Compact(ctx, kv.Revision(a.Revision))
	case *rpc.RaiseRevisionArgs:
		return raiseRevision(ctx, g.Store, a)
	case *rpc.HashArgs:
		return h.hash(ctx, r.Hold, g.Store, a)
	case *rpc.GrantArgs:
		return &rpc.Empty{}, grant(ctx, r, g.Store, a)
	case *rpc.RenewArgs:
		return renew(session.WithPlaces(ctx, inspect.DecodePlaces(a.Places)), g.Store, r.Leases)
	case *rpc.RevokeArgs:
		return &rpc.Empty{}, g.Store.Revoke(ctx, r.Lease)
	case *rpc.LeasesArgs:
		return leases(ctx, r, g, a)
	case *rpc.AppendArgs:
		return appendOne(ctx, r, bridge.PublicGroup(g.Replica), a)
	case *rpc.AppendBatchArgs:
		return appendBatch(ctx, r, bridge.PublicGroup(g.Replica), a)
	case *rpc.LogGetArgs:
		return h.logGet(ctx, r, g, a)
	case *rpc.LogFollowArgs:
		return nil, h.follow(ctx, r, g, call, a)
	case *rpc.ExportArgs:
		return nil, h.export(ctx, r, call, a)
	case *rpc.TrimArgs:
		return trim(ctx, r, bridge.PublicGroup(g.Replica), a)
	case *rpc.MembersArgs:
		return h.members(ctx, g, a)
	case *rpc.ChangeArgs:
		return h.change(ctx, r, g, a)
	case *rpc.TransferArgs:
		return transfer(ctx, r, bridge.PublicGroup(g.Replica), a)
	case *rpc.FormatArgs:
		return raiseFormat(ctx, r, bridge.PublicGroup(g.Replica), a)
	case *rpc.AccessArgs:
		return readAccess(ctx, g.Store)
	case *rpc.ChangeAccessArgs:
		return h.changeAccess(ctx, r, g, a)
	case nil: // rpc.VerbStatus
		return h.statusFor(ctx, r.Who), nil
	}
	return h.inspect(ctx, r, g, args)
}

// translate converts an error for the client, with the address of the leader that it names.
func (s *Server) translate(err error) *rpc.Error {
	answer := errcode.Wire(err)
	if answer.Code == rpc.CodeNotLeader && answer.Address == "" {
		answer.Address = s.clientOf(node.NodeID(answer.Leader))
	}
	if answer.Code == rpc.CodeQuota && answer.Field == once.MemoryField {
		// This limit is one node's. CodeQuota would say that no earlier attempt of a write has taken effect.
		answer = &rpc.Error{Code: rpc.CodeDiskFull, Message: answer.Message,
			Field: answer.Field, Problem: answer.Problem}
	}
	if answer.Leader != "" { // Other errors may be shared.
		answer.Leader = string(node.NodeID(answer.Leader).Name())
	}
	return answer
}

// lookup is service.Options.Lookup.
func (s *Server) lookup(name string) service.Group {
	g := s.group(name)
	if g == nil || (g.Group.Group != nil && errors.Is(g.Group.Group.Serving(), node.ErrGroupDropped)) {
		return service.Absent(name)
	}
	out := service.Group{Name: name, Replica: bridge.Group(g.Group.Group), Store: g.Store,
		Log: g.Engine == "" && g.Store == nil}
	if out.Replica == nil {
		problem := "group " + name + " is being opened"
		if found := s.monitor.GroupProblem(name); found != nil {
			problem = found.String()
		}
		out.Err = &rpc.Error{Code: rpc.CodeUnavailable, Message: "on this node " + problem}
	}
	return out
}
