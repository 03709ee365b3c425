package console

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"html/template"
	"net/http"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// rowBytes is how much a table's page shows of a row's JSON.
const rowBytes = 1 << 10

// readableView is a view that refuses reads outside the spans that the service has authorized. A table's keys
// lead to other keys, so the reads of a page are not known in advance.
type readableView struct {
	view  *kv.View
	spans service.Spans
}

// Range implements paging.Store.
func (r readableView) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	from, to := opts.Bounds()
	parts := r.spans.Within(from, to)
	if len(parts) != 1 || !bytes.Equal(parts[0].From, from) || !bytes.Equal(parts[0].To, to) {
		return model.RangeResult{}, rights.Denied("you may not read all keys that this query needs")
	}
	opts.Revision = kv.Latest // The view has its own.
	opts.Level = kv.Linearizable
	return r.view.Range(ctx, opts)
}

// readTables calls load with a reader of those keys with the prefix that the viewer may read.
func readTables[T any](
	v *visit, prefix []byte,
	load func(_ context.Context, _ *tableview.Reader, _ service.Spans, narrowed bool) (T, error),
) (T, error) {
	spans, narrowed := v.c.Service.Readable(v.caller.Who, v.Group, prefix)
	r := service.Request{Op: service.OpRange, Txn: spans, Invalid: kv.RangeOptions{Prefix: prefix}.Validate()}
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (none T, _ error) {
		view, err := g.Store.View(ctx, kv.GetOptions{Level: kv.Local})
		if err != nil {
			return none, err
		}
		opts := tableview.Options{Denied: func(err error) bool { return errcode.Of(err) == rpc.CodeDenied }}
		page, err := load(ctx, tableview.NewReader(readableView{view, spans}, opts), spans, narrowed)
		if errors.Is(err, model.ErrNotFound) || errors.Is(err, tableview.ErrNotBuilt) {
			return none, errNotFound(err.Error())
		}
		return page, err
	})
}

// tableList is a page of the tables that the viewer may read.
type tableList struct {
	Prefix   []byte
	Narrowed bool
	Rows     []tableSummary
	Next     string
}

type tableSummary struct {
	*tableview.Table
	Count *tableview.Count
}

func (v *visit) tables() (any, error) {
	v.chooseStore()
	prefix := v.prefix()
	return readTables(v, prefix, func(
		ctx context.Context, r *tableview.Reader, spans service.Spans, narrowed bool,
	) (*tableList, error) {
		l := &tableList{Prefix: prefix, Narrowed: narrowed}
		rest := spans.Within([]byte(v.query.Get("from")), nil)
		deadline := time.Now().Add(scanTime)
		// The first steps are taken however busy the node is, so that a short list is complete.
		for step := 0; len(rest) > 0; step++ {
			late := step > untimedRows && time.Now().After(deadline)
			if late || len(l.Rows) == pageRows {
				l.Next = v.Link("tables", "prefix", prefix, "from", rest[0].From)
				if len(l.Rows) < pageRows {
					v.More = l.Next
				}
				break
			}
			name, next, err := r.Find(ctx, rest[0].From, rest[0].To)
			if err == nil && name != "" && strings.HasPrefix(name+"/", string(prefix)) {
				err = l.add(ctx, r, name)
			}
			if err != nil {
				return nil, err
			}
			if next == nil {
				rest = rest[1:]
			} else {
				rest = rest.Within(next, nil)
			}
		}
		return l, nil
	})
}

func (l *tableList) add(ctx context.Context, r *tableview.Reader, name string) error {
	t, err := r.Open(ctx, name, tableview.Declared{})
	if err != nil {
		return err
	}
	count, err := t.CountRows(ctx)
	l.Rows = append(l.Rows, tableSummary{t, count})
	return err
}

// tablePage is a table's indexes, and a page of the rows that a query selects.
type tablePage struct {
	*tableview.Table
	rowSearch
	Selection *tableview.Selection
	// Index, Typed and Declared are the query as the form shows it. Invalid says what is wrong with the form.
	Index, Typed string
	Declared     tableview.Declared
	Invalid      string
	// Suggested is the type that the keys appear to have, if the catalog does not record one.
	Suggested string
	Rows      []tableRow
	Next      string
}

type tableRow struct {
	// Key and IndexValue are as the viewer would type them.
	Key, IndexValue string
	Link            string
	Preview         template.HTML
	Problem         string
	Expires         time.Time
}

func (v *visit) table() (any, error) {
	v.chooseStore()
	name := v.query.Get("name")
	q := tableview.Query{Index: v.query.Get("index"), Equal: tableview.SplitWords(v.query.Get("q")),
		After: v.query.Get("after"), Pending: v.query.Has("pending")}
	q.Expired = true // The page hides them itself, so that they count as its work.
	return readTables(v, []byte(name+"/"), func(
		ctx context.Context, r *tableview.Reader, _ service.Spans, _ bool,
	) (*tablePage, error) {
		p := &tablePage{rowSearch: v.rowSearch(), Index: q.Index, Typed: v.query.Get("q"),
			Declared: tableview.Declared{KeyType: v.query.Get("key-type")}}
		err := p.load(ctx, v, r, name, q)
		if mistake, ok := errors.AsType[*model.InvalidError](err); ok && p.Table != nil {
			p.Invalid = mistake.Field + ": " + mistake.Problem
			v.status = http.StatusBadRequest
			return p, nil
		}
		return p, err
	})
}

func (p *tablePage) load(
	ctx context.Context, v *visit, r *tableview.Reader, name string, q tableview.Query,
) (err error) {
	if p.Table, err = r.Open(ctx, name, p.Declared); err != nil {
		return err
	}
	if p.Suggested, err = p.SuggestKeyType(ctx); err != nil {
		return err
	}
	if p.Selection, err = p.Select(ctx, q); err != nil {
		return err
	}
	if p.Selection.Index != nil {
		p.Index = p.Selection.Index.ID()
	}
	return p.readRows(ctx, v)
}

func (p *tablePage) describe(v *visit, row tableview.Row) tableRow {
	value := row.Item.Value
	r := tableRow{Key: row.Key.String(), IndexValue: row.IndexValue.String(),
		Problem: row.Problem, Expires: row.Expires}
	if row.Key == nil {
		r.Key = string(row.Item.Key)
	}
	format := ""
	if row.Item.ModRevision != 0 && len(value) <= maxJSONBytes {
		decoded, err := p.JSON(value, maxJSONHTML)
		if err != nil {
			r.Problem = cmp.Or(r.Problem, err.Error())
		} else if decoded != nil {
			format = p.Format(value)
			value = decoded
		}
	}
	r.Link = v.Link("key", "key", row.Item.Key, "as", format)
	r.Preview = beginningHTML(value, rowBytes)
	if format == "msgpack" {
		r.Preview = decodedMark + r.Preview
	}
	return r
}
