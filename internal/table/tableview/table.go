package tableview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// MaxCount is where counts of rows and of pending rows stop.
const MaxCount = 100_000

// Declared is what the user says about a table whose catalog has no encoding. Both fields are optional.
type Declared struct {
	// KeyType lists the classes of the key's fields, separated by commas. Codec is "msgpack" or "json".
	KeyType, Codec string
}

// Table is a table at the revision of its Reader.
type Table struct {
	Name string
	// KeyType and Codec are as in the catalog, or as declared. They are empty if they are unknown. A key is
	// then one string: the bytes that are stored.
	KeyType, Codec string
	// Recorded reports whether the catalog has the encoding.
	Recorded bool
	// Problem says why the catalog could not be read, if so.
	Problem string
	// Indexes are sorted by name and version.
	Indexes []Index

	r      *Reader
	key    tablekey.Type
	fields recordedFields
	// rowsOnly is set if the user may not read the catalog. As in package table, deadlines are then ignored.
	rowsOnly bool
}

// Index is one version of an index.
type Index struct {
	Name    string
	Version int
	// State is "ready", "lagging" (complete but for its pending rows), "building", "invalid" (after a
	// restore or an undo), "failed" or "unbuilt".
	State string
	// Failure is the reason for the state "failed".
	Failure string
	tablecatalog.Definition

	keys tablecatalog.Layout
}

// Usable reports whether the index can be queried.
func (x Index) Usable() bool { return x.State == "ready" || x.State == "lagging" }

// ID selects exactly this version in a Query.
func (x Index) ID() string { return x.Name + versionMark + strconv.Itoa(x.Version) }

const versionMark = "..v"

// splitVersion returns version 0 for a name without one.
func splitVersion(id string) (name string, version int) {
	at := strings.LastIndex(id, versionMark)
	if at < 0 {
		return id, 0
	}
	version, err := strconv.Atoi(id[at+len(versionMark):])
	if err != nil || version < 1 {
		return id, 0
	}
	return id[:at], version
}

// notFound is an error that matches model.ErrNotFound.
type notFound string

func (e notFound) Error() string        { return string(e) }
func (e notFound) Is(target error) bool { return target == model.ErrNotFound }

func invalid(field, format string, args ...any) error {
	return &model.InvalidError{Field: field, Problem: fmt.Sprintf(format, args...)}
}

// Open reads a table's catalog. It fails with model.ErrNotFound if the table has neither a catalog nor rows,
// and with a *model.InvalidError for a bad argument.
func (r *Reader) Open(ctx context.Context, name string, declared Declared) (*Table, error) {
	if err := tablecatalog.CheckTableName(name); err != nil {
		return nil, invalid("table", "%v", err)
	}
	t := &Table{Name: name, r: r}
	item, err := r.get(ctx, []byte(name+"/catalog"))
	switch {
	case r.denied(err):
		t.rowsOnly = true
		t.Problem = "you may not read its catalog, so its indexes are unknown, and expired rows are not hidden"
	case err != nil:
		return nil, err
	case item.Key != nil:
		t.readCatalog(item.Value)
	}
	if !t.rowsOnly && !tablecatalog.IsCatalog(item) {
		rows, err := r.count(ctx, t.rows(), 1)
		if err != nil && !r.denied(err) {
			return nil, err
		} else if err == nil && rows.N == 0 {
			return nil, notFound("there is no table " + name)
		}
	}
	if err := t.readFailures(ctx); err != nil {
		return nil, err
	}
	return t, t.declare(declared)
}

// readFailures finds the builds that have stopped at a row.
func (t *Table) readFailures(ctx context.Context) error {
	for i, x := range t.Indexes {
		if x.State != "building" {
			continue
		}
		item, err := t.r.get(ctx, x.keys.Progress())
		if err != nil && !t.r.denied(err) {
			return err
		}
		progress, _ := tablecatalog.ParseProgress(item.Value) // One that is missing or damaged has no failure.
		if progress.Failure != "" {
			t.Indexes[i].State = "failed"
			t.Indexes[i].Failure = progress.Failure
		}
	}
	return nil
}

// Revision returns the revision that is read.
func (t *Table) Revision() model.Revision { return t.r.Revision() }

func (t *Table) rows() string { return t.Name + "/row/" }

func (t *Table) readCatalog(data []byte) {
	c, err := tablecatalog.Parse(data)
	if err != nil {
		t.Problem = "its catalog can't be read, so its indexes are unknown: " + err.Error()
		return
	}
	t.KeyType = c.Encoding.Key
	t.Codec = c.Encoding.Codec
	t.Recorded = t.Codec != ""
	t.fields = fieldsOf(c)
	for id, record := range c.Indexes {
		x := Index{State: string(record.State), Definition: record.Definition}
		x.Name, x.Version = splitVersion(id)
		x.Version = max(x.Version, 1)
		x.keys = tablecatalog.LayoutOf(t.Name, id, record)
		switch {
		case record.Rebuild, record.Invalid:
			x.State = "invalid"
		case record.State == tablecatalog.Building && record.Lagging:
			x.State = "lagging"
		case record.Abandoned():
			x.State = "failed"
			x.Failure = "the new indexes did not fit into the store's memory or quota, and were removed"
		}
		t.Indexes = append(t.Indexes, x)
	}
	slices.SortFunc(t.Indexes, func(a, b Index) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Version, b.Version))
	})
}

func (t *Table) declare(d Declared) (err error) {
	switch {
	case d.Codec != "" && d.Codec != "msgpack" && d.Codec != "json":
		return invalid("codec", "expected msgpack or json, found %q", d.Codec)
	case t.Recorded && d.Codec != "" && d.Codec != t.Codec:
		return invalid("codec", "expected none, because the catalog records %q", t.Codec)
	case t.Recorded && d.KeyType != "" && d.KeyType != t.KeyType:
		return invalid("key type", "expected none, because the catalog records %q", t.KeyType)
	}
	t.Codec = cmp.Or(t.Codec, d.Codec)
	t.KeyType = cmp.Or(t.KeyType, d.KeyType)
	t.key, err = tablekey.ParseType(cmp.Or(t.KeyType, string(tablekey.String)), true)
	if err != nil && d.KeyType != "" {
		return invalid("key type", "%v", err)
	} else if err != nil {
		t.Problem = "its keys are shown as stored, because this release does not know their type: " + err.Error()
		t.key = tablekey.Type{Classes: []tablekey.Class{tablekey.String}, Open: true}
	}
	return nil
}

// SuggestKeyType returns the type that the table's first key appears to have, or "" if that is a string, or
// if the type is known.
func (t *Table) SuggestKeyType(ctx context.Context) (string, error) {
	if t.KeyType != "" {
		return "", nil
	}
	from := []byte(t.rows())
	first, err := t.r.Range(ctx, model.RangeOptions{From: from, To: model.PrefixEnd(from), KeysOnly: true, Limit: 1})
	if t.r.denied(err) {
		return "", nil
	} else if err != nil || len(first.Items) == 0 {
		return "", err
	}
	return tablekey.Suggest(first.Items[0].Key[len(from):]), nil
}

// CountRows counts the stored rows up to MaxCount, including expired ones that have not been deleted yet.
// It returns nil if the user may not read them all.
func (t *Table) CountRows(ctx context.Context) (*Count, error) {
	return t.countIfAllowed(ctx, t.rows())
}

// CountPending is CountRows for the pending rows of an index.
func (t *Table) CountPending(ctx context.Context, x Index) (*Count, error) {
	if x.State != "lagging" {
		return &Count{}, nil
	}
	return t.countIfAllowed(ctx, x.keys.Marks())
}

func (t *Table) countIfAllowed(ctx context.Context, prefix string) (*Count, error) {
	count, err := t.r.count(ctx, prefix, MaxCount)
	if t.r.denied(err) {
		return nil, nil
	}
	return &count, err
}

// String returns the number, followed by "+" if there are more, or "?" for nil.
func (c *Count) String() string {
	switch {
	case c == nil:
		return "?"
	case c.More:
		return strconv.Itoa(c.N) + "+"
	}
	return strconv.Itoa(c.N)
}

// index returns the version that id names. For a plain name, that is the highest usable one.
func (t *Table) index(id string) (Index, error) {
	name, version := splitVersion(id)
	var unusable error
	for _, x := range slices.Backward(t.Indexes) {
		switch {
		case x.Name != name, version != 0 && x.Version != version:
		case x.Usable():
			return x, nil
		case unusable == nil && x.Failure != "":
			unusable = fmt.Errorf("table %s: index %s has failed, so %w: %q", t.Name, id, ErrNotBuilt, x.Failure)
		case unusable == nil:
			unusable = fmt.Errorf("table %s: index %s is %s, so %w; "+
				"a program that declares it has to call table.Prepare",
				t.Name, id, x.State, ErrNotBuilt)
		}
	}
	switch {
	case unusable != nil:
		return Index{}, unusable
	case t.Problem != "":
		return Index{}, notFound(fmt.Sprintf("table %s: index %.256q was not found: %s", t.Name, id, t.Problem))
	}
	return Index{}, notFound(fmt.Sprintf("table %s has no index %.256q", t.Name, id))
}
