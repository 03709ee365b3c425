package tablecatalog

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// Format and CompactFormat are the versions of a table's layout. They differ only in the keys of indexes.
	Format        = 1
	CompactFormat = 2
	// MaxNameBytes limits the names of tables, indexes and migrations.
	MaxNameBytes = 128
)

// Catalog records what every writer of a table has to maintain. Each write reads it, so a change
// conflicts with all writes in flight.
//
// A catalog that an early release has stored may lack any field but Format, TTL, and the State, Generation and
// Definition of an index. So their absence must always be safe.
type Catalog struct {
	Format int `json:"format"`
	// TTL is set once a row has had a TTL. Until then writers don't look for a lease to revoke.
	TTL      bool     `json:"ttl,omitempty"`
	Encoding Encoding `json:"encoding,omitzero"`
	// Indexes is shared between goroutines, so don't modify it; see With.
	Indexes map[string]Index `json:"indexes,omitempty"`
	// Fields has the kinds with which programs have written each field, by its path. It is shared like Indexes.
	// It also has records; see IsRecord.
	Fields map[string][]string `json:"fields,omitempty"`
	// Drops identifies the programs that have dropped their undeclared indexes, oldest first.
	Drops []string `json:"drops,omitempty"`
}

// Encoding describes how a table's rows are encoded.
type Encoding struct {
	// Codec is "msgpack", "json", or "custom:" and a name.
	Codec string `json:"codec"`
	// Key lists the class of each field of a row's key, separated by commas.
	Key string `json:"key"`
	// Value is the class of the values, or empty if that is unknown.
	Value string `json:"value,omitempty"`
}

// State is the state of an index.
type State string

const (
	// Unbuilt indexes are ignored by writers. The record remains so that a dropped index is not
	// created again by the puts of a program that still declares it.
	Unbuilt State = "unbuilt"
	// Building indexes are maintained by writers, but lack the entries of some rows.
	Building State = "building"
	// Ready indexes have the entries of all rows.
	Ready State = "ready"
)

// Index is an index in the catalog.
type Index struct {
	State State `json:"state"`
	// Generation rises with each build and is part of the index's keys, so that deleting a dropped
	// index cannot touch its successor.
	Generation uint64 `json:"generation"`
	Definition
	// Marks is set in each new generation, and never read. Without it, a writer of release 0.12 that lacks the index
	// fails instead of marking its rows.
	Marks bool `json:"marks,omitempty"`
	// Lagging means that a Building index lacks only the entries of pending rows.
	Lagging bool `json:"lagging,omitempty"`
	// Rebuild means that a restore or an undo has invalidated the index. Its next user builds it.
	Rebuild bool `json:"rebuild,omitempty"`
	// Invalid means that a Building index has to start over, as if it were Unbuilt. Writers put its guard key, so
	// that a restore or an undo notices them.
	Invalid bool `json:"invalid,omitempty"`
	// Compact is set if the generation has the keys of CompactFormat.
	Compact bool `json:"compact,omitempty"`
	// Shared is set once a compact unique index has had a second entry for a value. See Layout.Entry.
	Shared bool `json:"shared,omitempty"`
}

// Definition is the part of an index's declaration that programs can compare.
type Definition struct {
	// Type lists the class of each field of the index value, separated by commas.
	Type   string `json:"type,omitempty"`
	Unique bool   `json:"unique,omitempty"`
}

func (d Definition) String() string {
	if d.Unique {
		return "unique (" + d.Type + ")"
	}
	return "(" + d.Type + ")"
}

// Maintained reports whether writers have to update the index.
func (x Index) Maintained() bool { return x.State == Ready || (x.State == Building && !x.Invalid) }

// Built reports whether every row either has its entries or is pending.
func (x Index) Built() bool { return x.State == Ready || (x.State == Building && x.Lagging) }

// Uses reports whether the keys of a generation must stay. The generations start over when the table is dropped, so
// one that was dropped may be in use again. With Rebuild, a restore may be writing its keys.
func (x Index) Uses(generation uint64) bool {
	return x.Generation == generation && (x.Maintained() || x.Rebuild)
}

// Abandoned reports whether the index was removed for lack of space before any build had completed. Only such an
// Unbuilt index keeps its Definition. It has no field of its own, because the restores of release 0.12 don't
// recognize a catalog with an unknown one.
func (x Index) Abandoned() bool { return x.State == Unbuilt && x.Type != "" }

// Unfinished reports whether the index is being built, and no program can rely on it yet. Programs may have used
// one with Rebuild before a restore.
func (x Index) Unfinished() bool { return x.Maintained() && !x.Built() && !x.Rebuild }

// Dropped reports whether nothing needs the index's entries. With Rebuild, it waits for its program after a restore.
func (x Index) Dropped() bool { return x.State == Unbuilt && !x.Rebuild }

// Unwanted reports whether a program has dropped or retired the index. One that has generation 0 was never built, and
// an abandoned one only lacked space.
func (x Index) Unwanted() bool { return x.Dropped() && x.Generation > 0 && !x.Abandoned() }

// Marked reports whether a row may have a [RowMark].
func (c Catalog) Marked() bool { return len(c.Fields[MarkedRecord]) > 0 }

func (c Catalog) hasInvalid() bool {
	for _, x := range c.Indexes {
		if x.Invalid {
			return true
		}
	}
	return false
}

// With returns a copy in which the named index has this record.
func (c Catalog) With(name string, x Index) Catalog {
	indexes := map[string]Index{}
	maps.Copy(indexes, c.Indexes)
	indexes[name] = x
	c.Indexes = indexes
	return c
}

// Marshal encodes the catalog.
func (c Catalog) Marshal() []byte {
	data, _ := json.Marshal(c) // Strings, numbers and booleans always encode.
	return data
}

// Parse decodes and checks a catalog.
func Parse(data []byte) (Catalog, error) {
	var c Catalog
	if err := json.Unmarshal(data, &c); err != nil {
		return Catalog{}, err
	}
	if c.Format != Format && c.Format != CompactFormat {
		return Catalog{}, fmt.Errorf("expected format %d or %d, found %d", Format, CompactFormat, c.Format)
	}
	for name, x := range c.Indexes {
		if err := CheckName(name); err != nil {
			return Catalog{}, err
		}
		if x.State != Unbuilt && x.State != Building && x.State != Ready {
			return Catalog{}, fmt.Errorf("index %s has the unknown state %q", name, x.State)
		}
	}
	return c, nil
}

const nameBytes = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-."

// CheckName checks the name of an index or a migration.
func CheckName(name string) error {
	if name == "" || len(name) > MaxNameBytes || strings.Trim(name, nameBytes) != "" {
		return fmt.Errorf("expected a name of 1 to %d letters, digits, '_', '-' or '.', found %.256q",
			MaxNameBytes, name)
	}
	return nil
}

// sections are the words that follow a table's name and a slash in its keys.
var sections = []string{"catalog", "row", "index", "ttl", "due", "migration"}

// CheckTableName checks the name of a table: one or more names, separated by slashes. Only the first
// may be one of the sections, so that the keys of two tables never overlap.
func CheckTableName(name string) error {
	if len(name) > MaxNameBytes {
		return CheckName(name)
	}
	for i, part := range strings.Split(name, "/") {
		if err := CheckName(part); err != nil {
			return err
		}
		if i > 0 && slices.Contains(sections, part) {
			return fmt.Errorf("expected none of %s after a slash, found %q", strings.Join(sections, ", "), part)
		}
	}
	return nil
}
