package tablecatalog

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// stored is a catalog with the bytes that it was decoded from.
type stored struct {
	Catalog
	data []byte
}

// recognize returns nil unless an item is a catalog. It is stricter than Parse, because any
// application may have a key whose name ends in "/catalog".
func recognize(item model.Item) *stored {
	c, err := Parse(item.Value)
	strict := json.NewDecoder(bytes.NewReader(item.Value))
	strict.DisallowUnknownFields()
	if err != nil || item.Lease != 0 || strict.Decode(new(Catalog)) != nil {
		return nil
	}
	return &stored{c, bytes.Clone(item.Value)}
}

// encodeLike encodes c. It keeps the bytes of the first original that is equal to c.
func encodeLike(c Catalog, originals ...*stored) *stored {
	data := c.Marshal()
	for _, o := range originals {
		if o != nil && bytes.Equal(o.Marshal(), data) {
			return o
		}
	}
	return &stored{c, data}
}

// marked merges two catalogs, either of which may be nil, and marks for rebuilding each index that
// one of them maintains. The caller may modify the result's Indexes.
func marked(current, source *stored) Catalog {
	merged := Catalog{Format: CompactFormat}
	indexes := map[string]Index{}
	for _, c := range []*stored{current, source} {
		if c == nil {
			continue
		}
		earlier := merged
		merged = c.Catalog
		merged.TTL = c.TTL || earlier.TTL
		merged.Fields = withMigrationRecords(c.Fields, earlier.Fields)
		merged.Format = min(c.Format, earlier.Format) // Programs with an older library may use either table.
		for name, x := range c.Indexes {
			other := indexes[name]
			switch {
			case other.Invalid && other.Generation >= x.Generation:
				x = other
			case x.Maintained() || other.Rebuild:
				x = Index{State: Unbuilt, Generation: x.Generation, Rebuild: true}
			}
			x.Generation = max(x.Generation, other.Generation)
			indexes[name] = x
		}
	}
	merged.Indexes = indexes
	return merged
}

// coverGenerations raises the generations of unbuilt indexes to those in a put of an index key, so that no
// later build mistakes the key, or a section of a reference, for its own.
func coverGenerations(indexes map[string]Index, w keyWrite) {
	cover := func(path []byte) {
		name, generation, ok := cutGeneration(path)
		if x, recorded := indexes[name]; ok && recorded && generation > x.Generation {
			// An unbuilt index with a generation counts as dropped, and no first use would build it any more.
			x.Rebuild = x.Rebuild || (x.State == Unbuilt && x.Generation == 0)
			x.Generation = generation
			indexes[name] = x
		}
	}
	cover(w.rest)
	if bytes.HasPrefix(w.rest, []byte(compactReferencesDir)) {
		for heading := range sectionLines(w.value) {
			cover(heading)
		}
	}
}

// cutGeneration parses a path that begins with NAME/GENERATION.
func cutGeneration(path []byte) (name string, generation uint64, ok bool) {
	name, rest, _ := strings.Cut(string(path), "/")
	number, _, _ := strings.Cut(rest, "/")
	generation, err := strconv.ParseUint(number, 10, 63)
	return name, generation, err == nil
}

// unmarked returns current with the source's record of each marked index, unless that would lower
// the index's generation.
func unmarked(current, source Catalog) (_ Catalog, changed bool) {
	for name, x := range source.Indexes {
		if x.Compact && current.Format != CompactFormat {
			continue // It has to be built in the table's format.
		}
		now := current.Indexes[name]
		if x.Maintained() && !now.Maintained() && now.Rebuild && now.Generation == x.Generation {
			current = current.With(name, x)
			changed = true
		}
	}
	return current, changed
}
