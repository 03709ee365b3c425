package console

import (
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/internal/commitlog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// logList is a page of the node's logs on which the viewer has a right.
type logList struct {
	Rows []logRow
	Next string
}

type logRow struct {
	Name, Leader string
	Open         bool
	// The log has Entries entries, up to the index Last.
	Entries, Last uint64
}

func (v *visit) logs() (any, error) {
	from, r := v.number("from"), service.Request{Op: service.OpStatus}
	return read(v, r, func(context.Context, *service.Request, service.Group) (*logList, error) {
		l := &logList{}
		logs := slices.DeleteFunc(v.groups(true), func(g Group) bool { return g.Elsewhere != nil })
		for i := from; i < uint64(len(logs)); i++ {
			g := v.c.Lookup(logs[i].Name)
			if len(l.Rows) == pageRows {
				l.Next = v.Link("logs", "from", i)
				break
			}
			row := logRow{Name: g.Name, Open: g.Err == nil && knowsBounds(bridge.PublicGroup(g.Replica))}
			if row.Open {
				first, end := boundsOf(bridge.PublicGroup(g.Replica))
				row.Entries, row.Last, row.Leader = end-first, end-1, string(g.Replica.Role().Leader.Name())
			}
			l.Rows = append(l.Rows, row)
		}
		return l, nil
	})
}

// knowsBounds reports whether a replica has committed the log up to its own membership. A new replica would show
// the log as empty or short.
func knowsBounds(g *node.Group) bool {
	self, _ := bridge.Group(g).Self()
	committed := g.Committed()
	return committed > 0 && slices.ContainsFunc(g.Ledger().Configurations(), func(e raft.ConfigurationEntry) bool {
		_, listed := e.Configuration.Member(self.ID)
		return (listed || bridge.Group(g).Removed()) && e.ID.Index <= committed
	})
}

// boundsOf returns the indexes [first, end) of the committed entries that a replica has.
func boundsOf(g *node.Group) (first, end uint64) {
	first = uint64(g.First())
	return first, max(first, uint64(g.Committed())+1)
}

// logRequest returns the request to read the log that the query names.
func (v *visit) logRequest() service.Request {
	r := service.Request{Op: service.OpLogGet}
	if v.Group = v.query.Get("group"); v.Group == "" {
		r.Invalid = rpc.BadRequest(rpc.FieldGroup, "expected the name of a log")
	}
	return r
}

func (v *visit) log() (any, error) {
	window := v.newFeed()
	return read(v, v.logRequest(), func(ctx context.Context, _ *service.Request, g service.Group) (*feed, error) {
		if !knowsBounds(bridge.PublicGroup(g.Replica)) {
			return nil, kv.ErrNotReady
		}
		f := window
		first, end := boundsOf(bridge.PublicGroup(g.Replica))
		f.open(v, g, first, end)
		rest, err := f.readEach(func(index uint64) (feedRow, error) {
			record, err := readEntry(ctx, g, index)
			row := feedRow{Position: index, Time: record.Time, Size: len(record.Body),
				Link: v.Link("entry", "index", index)}
			row.Kind = kindNames[record.Kind]
			if record.Kind == model.KindData {
				row.Preview = previewHTML(record.Body)
			}
			return row, err
		})
		f.close(v, rest, 0)
		return &f, err
	})
}

var kindNames = map[model.Kind]string{
	model.KindEmpty: "new term", model.KindData: "data", model.KindConfiguration: "membership change",
	model.KindTrim: "trim", model.KindFormat: "format change",
}

func readEntry(ctx context.Context, g service.Group, index uint64) (kv.Record, error) {
	if !g.Log { // a store's log has the hashes of passwords
		return kv.Record{}, rpc.BadRequest(rpc.FieldGroup, "expected a log, found a store")
	}
	hold := budget.From(ctx)
	return budget.Load(ctx, hold, func() (kv.Record, error) {
		record, err := commitlog.Get(g.Replica, kv.Index(index))
		hold.Charge(1, len(record.Body))
		return record, err
	})
}

type entryPage struct {
	value
	Record kv.Record
	Kind   string
}

func (v *visit) entry() (any, error) {
	index, x := v.number("index"), v.newValue()
	return read(v, v.logRequest(), func(ctx context.Context, _ *service.Request, g service.Group) (*entryPage, error) {
		record, err := readEntry(ctx, g, index)
		x.Bytes = record.Body
		return &entryPage{x, record, kindNames[record.Kind]}, err
	})
}
