package tablecatalog

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// digest identifies a set of items, in whatever order they are added.
type digest struct{ keys, sum uint64 }

var digestSeed = maphash.MakeSeed()

func (d *digest) add(item model.Item) {
	parts := [...]uint64{maphash.Bytes(digestSeed, item.Key), maphash.Bytes(digestSeed, item.Value), uint64(item.Lease)}
	d.keys++
	d.sum += maphash.Comparable(digestSeed, parts)
}

// Expect notes an item of the source, with the lease that it is to have in the store. Call it once
// for each item, written or not, after Survey has seen the item's catalog.
func (g *Guard) Expect(item model.Item) {
	k := splitKey(item.Key)
	if t := g.tables[k.table]; t != nil && k.isContent() {
		t.expected.add(item)
	}
}

// Unmark returns indexes to their state in the source, in each table whose rows and index keys now
// equal the source's. The source must have had all keys with the prefix, at one revision.
//
// A rebuild must change the catalog before it deletes the keys of a marked index. Otherwise it could
// delete them after Unmark has found them complete.
func (g *Guard) Unmark(ctx context.Context, prefix []byte) error {
	for _, name := range slices.Sorted(maps.Keys(g.tables)) {
		t := g.tables[name]
		if !t.written || t.source == nil || t.current == nil || !strings.HasPrefix(name+"/", string(prefix)) {
			continue
		}
		if err := g.unmark(ctx, name, t); err != nil && !g.isDenied(err) {
			return fmt.Errorf("checking the indexes of table %s: %w", name, err)
		}
	}
	return nil
}

func (g *Guard) unmark(ctx context.Context, name string, t *table) error {
	next, changed := unmarked(t.current.Catalog, t.source.Catalog)
	if !changed {
		return nil
	}
	found, err := g.readContent(ctx, name)
	if err != nil || found.digest != t.expected {
		return err
	}
	sameCatalog := model.ModRevision(catalogKey(name)).Equals(t.revision)
	put := model.Put(catalogKey(name), encodeLike(next, t.source).data)
	_, err = g.repeat(ctx, model.If(append(found.unchanged, sameCatalog)...).Then(put))
	if !errors.Is(err, model.ErrTooLarge) && !errors.Is(err, model.ErrUnsupported) {
		return err
	}
	// No transaction can compare the whole table, so look for a concurrent write afterwards.
	result, err := g.repeat(ctx, model.If(sameCatalog).Then(put))
	if err == nil && result.Revision > found.revision+1 {
		found, err = g.readContent(ctx, name)
	}
	if err == nil && found.digest == t.expected {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), remarkTimeout)
	defer cancel()
	return errors.Join(err, g.mark(ctx, tableKey{table: name}))
}

// remarkTimeout limits putting a mark back, which is attempted even after the caller has canceled.
const remarkTimeout = 5 * time.Second

// content describes the rows and index keys of a table in the store.
type content struct {
	digest digest
	// unchanged holds if none of the keys was written after revision, at which the read began.
	unchanged []model.Compare
	revision  model.Revision
}

func (g *Guard) readContent(ctx context.Context, name string) (content, error) {
	var c content
	for _, section := range []string{"/index/", "/row/"} {
		prefix := []byte(name + section)
		earlier := c.digest.keys
		revision, err := g.scan(ctx, prefix, c.digest.add)
		if err != nil {
			return content{}, err
		}
		if c.revision == 0 {
			c.revision = revision
		}
		c.unchanged = append(c.unchanged,
			model.ModRevision(prefix).Less(c.revision+1).ForPrefix(),
			model.Count(prefix, model.PrefixEnd(prefix)).Equals(c.digest.keys-earlier))
	}
	return c, nil
}
