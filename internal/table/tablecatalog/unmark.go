package tablecatalog

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"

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
	return g.unmarkInSteps(ctx, name, t, next, found)
}

// unmarkInSteps stores next as the catalog of a table that no transaction can compare as a whole. It first
// makes the indexes Invalid. From then on each writer puts their guard keys, so comparing those is enough. The
// indexes stay marked until the last step.
func (g *Guard) unmarkInSteps(ctx context.Context, name string, t *table, next Catalog, found content) error {
	key := catalogKey(name)
	interim := t.current.Catalog
	var untouched []model.Compare
	for _, index := range slices.Sorted(maps.Keys(next.Indexes)) {
		if x := next.Indexes[index]; x != interim.Indexes[index] {
			interim = interim.With(index, invalidated(x))
			guard := LayoutOf(name, index, x).Guard()
			untouched = append(untouched, model.ModRevision(guard).Less(found.revision+1))
		}
	}
	replace := func(revision model.Revision, data []byte) model.Txn {
		return model.If(model.ModRevision(key).Equals(revision)).Then(model.Put(key, data))
	}
	result, err := g.repeat(ctx, replace(t.revision, interim.Marshal()))
	if err != nil || !result.Succeeded {
		return err
	}
	if result.Revision > found.revision+1 {
		if found, err = g.readContent(ctx, name); err != nil {
			return err
		}
	}
	if found.digest == t.expected {
		last, err := g.repeat(ctx, replace(result.Revision, encodeLike(next, t.source).data).If(untouched...))
		if err != nil || last.Succeeded {
			return err
		}
	}
	_, err = g.repeat(ctx, replace(result.Revision, t.current.data))
	return err
}

func invalidated(x Index) Index {
	return Index{State: Building, Generation: x.Generation, Definition: x.Definition, Rebuild: true, Invalid: true}
}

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
