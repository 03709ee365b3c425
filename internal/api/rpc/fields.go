package rpc

import (
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func (h *hello) fields(c *codec) {
	number(c, &h.MinProtocol)
	number(c, &h.MaxProtocol)
	c.string(&h.Cluster)
	c.string(&h.Agent)
	c.string(&h.Token)
	c.message(&h.Process)
	c.bool(&h.ChecksLineage)
	c.bool(&h.Unused)
	c.string(&h.Node)
	c.bool(&h.OnlyStatus)
}

func (w *Welcome) fields(c *codec) {
	number(c, &w.Protocol)
	c.string(&w.Cluster)
	c.string(&w.Node)
	c.string(&w.Refused)
	c.strings(&w.Lineage)
	number(c, &w.Timeline)
}

func (h *requestHead) fields(c *codec) {
	number(c, &h.ID)
	number(c, &h.Verb)
	number(c, &h.Millis)
	c.string(&h.Group)
	number(c, &h.Credit)
	optional(c, &h.Session)
	c.bool(&h.Forward)
	number(c, &h.GroupID)
}

func (h *answerHead) fields(c *codec) {
	number(c, &h.ID)
	number(c, &h.Code)
	c.bool(&h.More)
	number(c, &h.GroupID)
}

func (h *creditHead) fields(c *codec) {
	number(c, &h.ID)
	number(c, &h.Parts)
}

func (h *cancelHead) fields(c *codec) { number(c, &h.ID) }

func (e *Error) fields(c *codec) {
	number(c, &e.Code)
	c.string(&e.Message)
	c.string(&e.Leader)
	c.string(&e.Address)
	number(c, &e.First)
	number(c, &e.Position)
	number(c, &e.Asked)
	number(c, &e.Bound)
	c.string(&e.Field)
	c.string(&e.Problem)
}

func (*Empty) fields(*codec) {}

func (i *Item) fields(c *codec) {
	c.bytes(&i.Key)
	c.bytes(&i.Value)
	number(c, &i.CreateRevision)
	number(c, &i.ModRevision)
	number(c, &i.Version)
	number(c, &i.Lease)
}

func (p *PutArgs) fields(c *codec) {
	c.bytes(&p.Key)
	c.bytes(&p.Value)
	number(c, &p.Lease)
}

func (p *PutResult) fields(c *codec) { number(c, &p.Revision) }

func readLevel(c *codec, l *model.ReadLevel) {
	number(c, &l.Kind)
	number(c, &l.Bound)
}

func (g *GetArgs) fields(c *codec) {
	c.bytes(&g.Key)
	number(c, &g.Revision)
	readLevel(c, &g.Level)
	c.bool(&g.AnyReplica)
}

func (g *GetResult) fields(c *codec) {
	c.bool(&g.Found)
	c.message((*Item)(&g.Item))
	number(c, &g.Revision)
	number(c, &g.Applied)
}

func (d *DeleteArgs) fields(c *codec) {
	c.bytes(&d.Key)
	optionalAs(c, &d.Range, rangeMessage)
}

func (d *DeleteResult) fields(c *codec) {
	number(c, &d.Revision)
	number(c, &d.Deleted)
}

func (r *rangeOptions) fields(c *codec) {
	c.bytes(&r.Prefix)
	c.bytes(&r.From)
	c.bytes(&r.To)
	c.int(&r.Limit)
	c.int(&r.MaxBytes)
	c.bool(&r.Reverse)
	c.bool(&r.KeysOnly)
	c.bool(&r.CountOnly)
	number(c, &r.Revision)
	readLevel(c, &r.Level)
}

func (r *RangeArgs) fields(c *codec) {
	(*rangeOptions)(&r.RangeOptions).fields(c)
	c.bool(&r.AnyReplica)
}

func (r *RangeResult) fields(c *codec) {
	listAs(c, &r.Items, itemMessage)
	c.int(&r.Count)
	c.bool(&r.More)
	number(c, &r.Revision)
	number(c, &r.Applied)
}

func (m *compare) fields(c *codec) {
	number(c, &m.Target)
	flagged(c, &m.Operator, &m.Interval)
	c.bytes(&m.Key)
	number(c, &m.Number)
	c.bytes(&m.Value)
	c.bytes(&m.To)
}

func (o *op) fields(c *codec) {
	number(c, &o.Kind)
	c.bytes(&o.Key)
	c.bytes(&o.Value)
	number(c, &o.Lease)
	c.messageIf(o.Kind == model.OpDeleteRange || o.Kind == model.OpRange, (*rangeOptions)(&o.Range))
	optionalAs(c, &o.Txn, txnMessage)
	c.int64(&o.Delta)
	if o.Kind.OnStreams() {
		c.message((*streamOp)(o))
	}
}

func (t *txn) fields(c *codec) {
	listAs(c, &t.Compares, compareMessage)
	listAs(c, &t.Success, opMessage)
	listAs(c, &t.Failure, opMessage)
	readLevel(c, &t.Level)
}

func (t *TxnArgs) fields(c *codec) {
	(*txn)(&t.Txn).fields(c)
	c.bool(&t.AnyReplica)
	number(c, &t.Txn.Reservation.ID)
	c.duration(&t.Txn.Reservation.TTL)
	listAs(c, &t.Txn.Reservation.Spans, spanMessage)
	number(c, &t.Ticket)
}

type span model.Span

func (s *span) fields(c *codec) {
	c.bytes(&s.From)
	c.bytes(&s.To)
}

func (o *opResult) fields(c *codec) {
	number(c, &o.Kind)
	c.bool(&o.Found)
	c.messageIf(o.Found, (*Item)(&o.Item))
	number(c, &o.Deleted)
	optionalAs(c, &o.Range, rangeResultMessage)
	optionalAs(c, &o.Txn, txnResultMessage)
	c.int64(&o.Sum)
	number(c, &o.Offset)
}

func (t *TxnResult) fields(c *codec) {
	number(c, &t.Revision)
	c.bool(&t.Succeeded)
	listAs(c, &t.Results, opResultMessage)
	number(c, &t.Applied)
	c.int(&t.Ahead)
}

func (a *CompactArgs) fields(c *codec) { number(c, &a.Revision) }

func (a *RaiseRevisionArgs) fields(c *codec) { number(c, &a.Minimum) }

func (s *SwapArgs) fields(c *codec) {
	c.bytes(&s.Key)
	number(c, &s.Expected)
	c.bytes(&s.Value)
}

func (s *SwapResult) fields(c *codec) {
	c.bool(&s.Swapped)
	number(c, &s.Revision)
	c.bool(&s.Found)
	c.messageIf(s.Found, (*Item)(&s.Current))
}

func (a *AppendArgs) fields(c *codec) {
	c.bytes(&a.Body)
	number(c, &a.Ack)
}

func (a *AppendResult) fields(c *codec) {
	number(c, &a.Index)
	number(c, &a.Term)
	number(c, &a.Position)
	number(c, &a.Length)
	number(c, &a.Ack)
}

func (a *AppendBatchArgs) fields(c *codec) {
	list(c, &a.Bodies)
	number(c, &a.Ack)
}

func (e *EntryBody) fields(c *codec) { c.bytes(&e.Body) }

func (a *AppendBatchResult) fields(c *codec) {
	number(c, &a.Index)
	number(c, &a.Term)
	list(c, &a.Places)
	number(c, &a.Ack)
}

func (e *EntryPlace) fields(c *codec) {
	number(c, &e.Position)
	number(c, &e.Length)
}

func (t *TrimArgs) fields(c *codec) { number(c, &t.First) }

func (l *LogGetArgs) fields(c *codec) { number(c, &l.Index) }

func (r *Record) fields(c *codec) {
	number(c, &r.Index)
	number(c, &r.Term)
	number(c, &r.Kind)
	number(c, &r.Position)
	c.int64(&r.Time)
	c.bytes(&r.Body)
}

func (l *LogFollowArgs) fields(c *codec) {
	number(c, &l.From)
	number(c, &l.MaxBytes)
	number(c, &l.Term)
}

func (l *LogPart) fields(c *codec) {
	list(c, &l.Records)
	number(c, &l.Commit)
	number(c, &l.Term)
}

func (t *TransferArgs) fields(c *codec) { c.string(&t.To) }

func (m *member) fields(c *codec) {
	c.string(&m.ID)
	c.string(&m.Peer)
	c.string(&m.Client)
	c.bool(&m.Voter)
	number(c, &m.Priority)
	c.bool(&m.WasVoter)
	c.bool(&m.Leaves)
	c.bool(&m.Promote)
	c.string(&m.Replaces)
	c.bytes(&m.Directory)
	c.bool(&m.Known)
	number(c, &m.Match)
	c.duration(&m.Heard)
}

func (m *MembersArgs) fields(c *codec) { c.bool(&m.Leader) }

func (m *MembersResult) fields(c *codec) {
	c.string(&m.Cluster)
	c.string(&m.Leader)
	number(c, &m.Term)
	listAs(c, &m.Members, memberMessage)
	number(c, &m.SeenIndex)
	number(c, &m.SeenTerm)
	c.bool(&m.Joint)
	c.bool(&m.Committed)
	number(c, &m.Last)
	c.strings(&m.Unreachable)
	c.strings(&m.Hosts)
}

func (m *MemberChange) fields(c *codec) {
	number(c, &m.Kind)
	c.string(&m.ID)
	c.string(&m.Address)
	number(c, &m.Priority)
	c.bool(&m.Promote)
	c.string(&m.Replaces)
	c.bool(&m.Force)
}

func (a *ChangeArgs) fields(c *codec) {
	list(c, &a.Changes)
	c.bool(&a.Seen)
	number(c, &a.SeenIndex)
	number(c, &a.SeenTerm)
}

func (f *FormatArgs) fields(c *codec) { number(c, &f.To) }

func (f *FormatResult) fields(c *codec) { number(c, &f.Format) }

func (n *NodeStatus) fields(c *codec) {
	c.string(&n.ID)
	c.int64(&n.PID)
	c.string(&n.Version)
	c.string(&n.Client)
	c.string(&n.Peer)
	c.string(&n.Admin)
	c.string(&n.Dir)
	listAs(c, &n.Groups, groupMessage)
	number(c, &n.Format)
	c.string(&n.Unready)
	number(c, &n.DiskFree)
	number(c, &n.DiskTotal)
	number(c, &n.Requests)
	number(c, &n.UptimeSeconds)
	c.string(&n.Warning)
	c.string(&n.Etcd)
	optionalAs(c, &n.Cluster, func(i *model.ClusterInfo) Message { return (*ClusterInfo)(i) })
	c.bool(&n.Auth)
	c.unused() // The later fields keep their positions.
	listAs(c, &n.Problems, func(p *model.Problem) Message { return (*problem)(p) })
}

type problem model.Problem

func (p *problem) fields(c *codec) {
	c.string(&p.Code)
	c.string((*string)(&p.Severity))
	c.strings(&p.Nodes)
	c.strings(&p.Groups)
	c.string(&p.Cause)
	c.string(&p.Next)
}

func (g *groupStatus) fields(c *codec) {
	number(c, &g.ID)
	c.string(&g.Name)
	c.string(&g.Role)
	number(c, &g.Term)
	c.string(&g.Leader)
	number(c, &g.Commit)
	number(c, &g.Applied)
	number(c, &g.Synced)
	number(c, &g.First)
	number(c, &g.Last)
	number(c, &g.Position)
	number(c, &g.Checksum)
	c.bool(&g.Ready)
	c.bool(&g.DiskFull)
	c.string(&g.Problem)
	c.string(&g.Engine)
	number(c, &g.Revision)
	number(c, &g.Compacted)
	listAs(c, &g.Members, memberMessage)
	number(c, &g.Format)
	c.string(&g.Unready)
	c.string(&g.Warning)
	number(c, &g.LogBytes)
	number(c, &g.LastTerm)
}

func (h *HashArgs) fields(c *codec) {
	number(c, &h.Revision)
	c.bool(&h.MetadataOnly)
	c.bool(&h.ProgressOnly)
}

func (h *HashResult) fields(c *codec) {
	c.bytes(&h.Hash)
	number(c, &h.Revision)
	number(c, &h.Applied)
	c.bytes(&h.Metadata)
	number(c, &h.MetadataApplied)
	c.bool(&h.Hashing)
	number(c, &h.HashedKeys)
}

func (w *WatchArgs) fields(c *codec) {
	c.bytes(&w.From)
	c.bytes(&w.To)
	number(c, &w.Revision)
	c.bool(&w.Previous)
	c.bool(&w.Progress)
}

func (w *WatchPart) fields(c *codec) {
	number(c, &w.Revision)
	list(c, &w.Events)
}

func (e *Event) fields(c *codec) {
	c.message(&e.Item)
	c.bool(&e.Deleted)
	optional(c, &e.Previous)
}

func itemMessage(i *model.Item) Message               { return (*Item)(i) }
func rangeMessage(r *model.RangeOptions) Message      { return (*rangeOptions)(r) }
func rangeResultMessage(r *model.RangeResult) Message { return (*RangeResult)(r) }
func compareMessage(c *model.Compare) Message         { return (*compare)(c) }
func spanMessage(s *model.Span) Message               { return (*span)(s) }
func opMessage(o *model.Op) Message                   { return (*op)(o) }
func opResultMessage(o *model.OpResult) Message       { return (*opResult)(o) }
func txnMessage(t *model.Txn) Message                 { return (*txn)(t) }
func txnResultMessage(t *model.TxnResult) Message     { return (*TxnResult)(t) }
func memberMessage(m *model.Member) Message           { return (*member)(m) }
func groupMessage(g *model.GroupStatus) Message       { return (*groupStatus)(g) }
