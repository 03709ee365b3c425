package console

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"html/template"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// firstCount is how far each folder is counted before any is counted in full.
	firstCount = 1000
	// untimedRows get their first count however busy the node is, so that short lists are exact.
	untimedRows = 10
	// historyRows is the number of versions on a key's page.
	historyRows = 20
)

// keyList is a page of the keys and folders under a prefix. A folder stands for all keys that are the
// same up to the first slash after the prefix.
type keyList struct {
	Prefix []byte
	Path   []pathPart
	// Flat lists all keys, without folders. Narrowed reports that the viewer may not read all of Prefix.
	Flat, Narrowed bool
	Revision       kv.Revision
	Total          keyCount
	Rows           []keyRow
	Previous, Next string

	view  *kv.View
	spans service.Spans
	// read is the size of the values that were read.
	read int
}

type keyRow struct {
	// Item has no value. Its key is the prefix of a folder.
	kv.Item
	// Name is the key without the folders above it.
	Name   []byte
	Folder bool
	Count  keyCount
	// Preview is empty if the value was not read.
	Preview template.HTML
	Size    int
}

// keyCount is a number of keys. Unless it is exact, there are at least N.
type keyCount struct {
	N     int
	Exact bool
}

// pathPart is a link to a folder.
type pathPart struct{ Name, Prefix []byte }

// pathOf splits a key or a prefix at its first slashes.
func pathOf(key []byte) (path []pathPart) {
	const maxParts = 12
	end := 0
	for _, name := range bytes.SplitAfterN(key, []byte("/"), maxParts) {
		end += len(name)
		if len(name) > 0 {
			path = append(path, pathPart{name, key[:end]})
		}
	}
	return path
}

func (v *visit) keys() (any, error) {
	v.chooseStore()
	prefix, from, before := v.prefix(), []byte(v.query.Get("from")), []byte(v.query.Get("before"))
	spans, narrowed := v.c.Service.Readable(v.caller.Who, v.Group, prefix)
	r := service.Request{Op: service.OpRange, Txn: spans,
		Invalid: cmp.Or(kv.RangeOptions{Prefix: prefix}.Validate(), kv.RangeOptions{From: from, To: before}.Validate())}
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (*keyList, error) {
		view, err := g.Store.View(ctx, kv.GetOptions{Level: kv.Local})
		if err != nil {
			return nil, err
		}
		l := &keyList{Prefix: prefix, Path: pathOf(prefix), Flat: v.query.Has("flat"), Narrowed: narrowed,
			Revision: view.Revision(), view: view, spans: spans}
		backward, rest := len(before) > 0, spans.Within(from, nil)
		if backward {
			rest = spans.Within(nil, before)
		}
		if err := l.list(ctx, rest, backward); err != nil {
			return nil, err
		}
		earlier, later := len(from) > 0, backward
		if more := len(l.Rows) > pageRows; more && backward {
			l.Rows, earlier = l.Rows[1:], true
		} else if more {
			before, l.Rows, later = l.Rows[pageRows].Key, l.Rows[:pageRows], true
		}
		if earlier && len(l.Rows) > 0 {
			l.Previous = v.Link("keys", "prefix", prefix, "flat", l.Flat, "before", l.Rows[0].Key)
		}
		if later {
			l.Next = v.Link("keys", "prefix", prefix, "flat", l.Flat, "from", before)
		}
		if stats := kvmachine.StatsOf(kvmachine.Of(g.Replica)); stats.KeysKnown && len(prefix) == 0 && !narrowed {
			l.Total = keyCount{N: int(stats.Keys), Exact: true}
		}
		return l, l.countAll(ctx, !earlier && !later)
	})
}

// list reads the first or last rows of rest, one more than a page has. It seeks past each folder, so
// its cost does not depend on the number of keys.
func (l *keyList) list(ctx context.Context, rest service.Spans, backward bool) error {
	parent := bytes.LastIndexByte(l.Prefix, '/') + 1
	for len(rest) > 0 && len(l.Rows) <= pageRows {
		at := 0
		if backward {
			at = len(rest) - 1
		}
		opts := kv.RangeOptions{From: rest[at].From, To: rest[at].To, Limit: 1, Reverse: backward,
			KeysOnly: l.read > readBytes}
		found, err := l.view.Range(ctx, opts)
		if err != nil {
			return err
		}
		if len(found.Items) == 0 {
			rest = slices.Delete(rest, at, at+1)
			continue
		}
		row := keyRow{Item: found.Items[0], Size: len(found.Items[0].Value)}
		row.Key = bytes.Clone(row.Key) // it shares its memory with the value
		after := append(slices.Clip(row.Key), 0)
		if slash := bytes.IndexByte(row.Key[len(l.Prefix):], '/'); slash >= 0 && !l.Flat {
			row.Folder, row.Key = true, row.Key[:len(l.Prefix)+slash+1]
			after = model.PrefixEnd(row.Key)
		} else if !opts.KeysOnly {
			row.Preview = previewHTML(row.Value)
		}
		if row.Name, row.Value = row.Key[parent:], nil; len(row.Name) == 0 {
			row.Name = row.Key
		}
		l.Rows, l.read = append(l.Rows, row), l.read+row.Size
		if backward {
			rest = rest.Within(nil, row.Key)
		} else {
			rest = rest.Within(after, nil)
		}
	}
	if backward {
		slices.Reverse(l.Rows)
	}
	return nil
}

// countAll counts the keys of the folders and of the prefix, for at most scanTime. complete reports
// that the page has all rows of the prefix.
func (l *keyList) countAll(ctx context.Context, complete bool) (err error) {
	folders := func(ctx context.Context, rows []keyRow, limit int) {
		for i := range rows {
			if row := &rows[i]; row.Folder && !row.Count.Exact && err == nil {
				err = l.count(ctx, row.Key, limit, &row.Count)
			}
		}
	}
	untimed := min(len(l.Rows), untimedRows)
	folders(ctx, l.Rows[:untimed], firstCount)
	ctx, cancel := context.WithTimeout(ctx, scanTime)
	defer cancel()
	folders(ctx, l.Rows[untimed:], firstCount)
	if !complete && !l.Total.Exact && err == nil {
		err = l.count(ctx, l.Prefix, 0, &l.Total)
	}
	folders(ctx, l.Rows, 0)
	if complete && !l.Total.Exact {
		l.Total.Exact = err == nil
		for _, row := range l.Rows {
			l.Total.N += max(row.Count.N, 1)
		}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}

// count counts the readable keys of a prefix up to limit, or all with 0. If it fails, result
// is a lower bound.
func (l *keyList) count(ctx context.Context, prefix []byte, limit int, result *keyCount) error {
	n := 0
	for _, span := range l.spans.Within(prefix, model.PrefixEnd(prefix)) {
		found, err := l.view.Range(ctx, kv.RangeOptions{From: span.From, To: span.To, CountOnly: true, Limit: limit})
		if err = cmp.Or(err, ctx.Err()); err != nil {
			result.N = max(result.N, n+found.Count)
			return err
		}
		n += found.Count
		if found.More {
			*result = keyCount{N: n}
			return nil
		}
	}
	*result = keyCount{N: n, Exact: true}
	return nil
}

// keyPage is a key at one revision, and its history.
type keyPage struct {
	value
	Item  kv.Item
	Path  []pathPart
	Found bool
	// Revision is the one that was read. Past reports that the viewer has chosen it.
	Revision kv.Revision
	Past     bool
	History  []keyVersion
	// Older is the address of further versions. Compacted reports that those have been removed.
	Older     string
	Compacted bool
	// DeletedSince reports that the key was deleted after Revision.
	DeletedSince bool
	// Origin is nil unless the history has reached a revision at which the key did not exist.
	Origin *keyOrigin
}

// keyOrigin is what precedes a key's history.
type keyOrigin struct {
	// Deleted is the revision of the key's last delete, or 0 if none was found. Compacted then reports that old
	// revisions are gone, and Unsearched that the search has run out of time.
	Deleted               uint64
	Compacted, Unsearched bool
	// Link is the address of the deleted value, or of the changes that were not searched.
	Link string
}

type keyVersion struct {
	keyRow
	Link string
}

// key shows a key at the revision "at", and its versions from the revision "top" back.
func (v *visit) key() (any, error) {
	v.chooseStore()
	key, x := []byte(v.query.Get("key")), v.newValue()
	at, top := kv.Revision(v.number("at")), kv.Revision(v.number("top"))
	r := service.Request{Op: service.OpGet, Key: key, Invalid: model.ValidateKey(key)}
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (*keyPage, error) {
		p := &keyPage{value: x, Path: pathOf(key), Past: at != kv.Latest}
		if err := p.readHistory(ctx, g, key, cmp.Or(top, at)); err != nil {
			return nil, err
		}
		found, err := g.Store.GetWith(ctx, key, kv.GetOptions{Level: kv.Local, Revision: at})
		p.Found = err == nil
		if errors.Is(err, kv.ErrNotFound) {
			err = nil
		}
		p.Item, p.Bytes, p.Revision = found.Item, found.Item.Value, found.Revision
		p.pinned = []any{"at", found.Revision}
		p.Item.Key = key
		if !p.Found && err == nil && v.query.Has("download") {
			err = errNotFound("the key does not exist")
		}
		if p.Found && p.Past {
			p.DeletedSince, err = deletedSince(ctx, g.Store, p.Item)
		}
		return p, err
	})
}

// deletedSince reports whether a version of a key was followed by a delete.
func deletedSince(ctx context.Context, store *kv.Store, old kv.Item) (bool, error) {
	now, err := store.GetWith(ctx, old.Key, kv.GetOptions{Level: kv.Local})
	if errors.Is(err, kv.ErrNotFound) {
		return true, nil
	}
	return now.Item.CreateRevision != old.CreateRevision, err
}

// readHistory reads the versions of a key from a revision back to the key's creation.
func (p *keyPage) readHistory(ctx context.Context, g service.Group, key []byte, at kv.Revision) error {
	top := at
	for size := 0; len(p.History) < historyRows && size < readBytes; {
		found, err := g.Store.GetWith(ctx, key, kv.GetOptions{Level: kv.Local, Revision: at})
		switch {
		case errors.Is(err, kv.ErrCompacted):
			p.Compacted = true
			return nil
		case errors.Is(err, kv.ErrNotFound):
			return p.findOrigin(ctx, g, key, found.Revision+1)
		case err != nil:
			return err
		}
		row := keyRow{Item: found.Item, Preview: previewHTML(found.Item.Value), Size: len(found.Item.Value)}
		row.Key, row.Value, top = nil, nil, cmp.Or(top, found.Revision)
		p.History = append(p.History, keyVersion{row, p.v.Link("key", "key", key, "at", found.Revision, "top", top)})
		if row.Version <= 1 || row.ModRevision <= 1 {
			return p.findOrigin(ctx, g, key, row.ModRevision)
		}
		at, size = row.ModRevision-1, size+row.Size
	}
	p.Older = p.v.Link("key", "key", key, "at", at)
	return nil
}

// findOrigin sets Origin. REQUIRES: the key does not exist at the revision below before.
func (p *keyPage) findOrigin(ctx context.Context, g service.Group, key []byte, before kv.Revision) error {
	if p.v.query.Has("download") {
		return nil
	}
	deleted, complete, err := lastDelete(ctx, g, key, uint64(before))
	compacted, _ := kvmachine.Revisions(g.Replica)
	p.Origin = &keyOrigin{Deleted: deleted, Compacted: compacted > 0, Unsearched: !complete}
	if deleted > 0 {
		p.Origin.Link = p.v.Link("key", "key", key, "at", deleted-1)
	} else if !complete {
		p.Origin.Link = p.v.Link("changes", "prefix", key, "before", before)
	}
	return err
}
