package tablecatalog

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// These records are keys of Catalog.Fields. They can't be fields of the catalog, because the restores of release 0.12
// don't recognize a catalog with an unknown one.
const (
	recordPrefix = "# "
	// admittedRecord has the digests of the admitted versions, oldest first.
	admittedRecord = recordPrefix + "versions"
	// absentRecord has the paths that the last version lacks. So it has any path that release 0.11 adds.
	absentRecord = recordPrefix + "absent"
	// removedRecord has the paths that the admitted versions declare as removed. Release 0.12 keeps only its own.
	removedRecord = recordPrefix + "removed"
	// KeyOrder is the record of the names of the key's fields.
	KeyOrder = recordPrefix + "key"
	// orderPrefix and a path are the record of the fields of a struct that is stored as an array.
	orderPrefix = recordPrefix + "order "

	// unlisted takes the place of the digests that are not known.
	unlisted = "*"
	// maxAdmitted is how many digests a catalog has.
	maxAdmitted = 32
)

// IsRecord reports whether a key of Catalog.Fields is anything but the path of a field.
func IsRecord(key string) bool { return strings.HasPrefix(key, recordPrefix) }

// OrderOf returns the record of the struct at a path.
func OrderOf(path string) string { return orderPrefix + path }

// Version has the names in a program's declaration of a table.
type Version struct {
	// Paths has the paths of the row's fields, sorted.
	Paths []string
	// Orders has the names of the fields that are stored by position, by KeyOrder or OrderOf.
	Orders map[string][]string
	// Removed has the paths of the fields that are declared as removed. They are no part of the version's identity.
	Removed []string
	digest  string
}

// NewVersion returns a Version. It keeps orders.
func NewVersion(paths []string, orders map[string][]string) Version {
	paths = slices.Compact(slices.Sorted(slices.Values(paths)))
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", paths, orders)) // Maps are printed in key order.
	return Version{Paths: paths, Orders: orders, digest: fmt.Sprintf("%x", sum[:8])}
}

// Has reports whether the version has a path.
func (v Version) Has(path string) bool {
	_, found := slices.BinarySearch(v.Paths, path)
	return found
}

// Removes reports whether the version declares the field at a path as removed, or one that contains it.
func (v Version) Removes(path string) bool { return covers(v.Removed, path) }

// covers reports whether path is one of the outer paths, or a part of one.
func covers(outer []string, path string) bool {
	return slices.ContainsFunc(outer, func(prefix string) bool {
		rest, ok := strings.CutPrefix(path, prefix)
		return ok && (rest == "" || strings.ContainsAny(rest[:1], ".[("))
	})
}

// RecordedPaths returns the sorted paths that rows may have: those of all versions, unless a conversion erases them.
func (c Catalog) RecordedPaths() []string {
	return c.paths(func(path string) bool { return len(c.Fields[path]) > 0 })
}

// CurrentPaths returns the sorted paths that a version can have without adding a field. They are those of the last
// version, because a field can also be renamed to a name that was dropped or rolled back.
func (c Catalog) CurrentPaths() []string {
	if c.HasUnlisted() {
		// An admitted version must pass, and of an unlisted one the catalog has only the paths.
		return c.paths(func(string) bool { return true })
	}
	return c.paths(c.LastHas)
}

func (c Catalog) paths(selected func(path string) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.Fields)), func(key string) bool {
		return IsRecord(key) || !selected(key)
	})
}

// LastVersion returns the version that was prepared last. If only earlier releases have prepared the table, it has
// all recorded paths.
func (c Catalog) LastVersion() Version {
	var paths []string
	orders := map[string][]string{}
	for key, values := range c.Fields {
		if key == KeyOrder || strings.HasPrefix(key, orderPrefix) {
			orders[key] = values
		} else if !IsRecord(key) && c.LastHas(key) {
			paths = append(paths, key)
		}
	}
	return NewVersion(paths, orders)
}

// LastHas reports whether LastVersion has a path.
func (c Catalog) LastHas(path string) bool {
	_, absent := slices.BinarySearch(c.Fields[absentRecord], path)
	return !absent && len(c.Fields[path]) > 0
}

// WasRemoved is Version.Removes for all admitted versions.
func (c Catalog) WasRemoved(path string) bool { return covers(c.Fields[removedRecord], path) }

// Admitted reports whether v is known to have been admitted.
func (c Catalog) Admitted(v Version) bool { return slices.Contains(c.Fields[admittedRecord], v.digest) }

// HasUnlisted reports whether versions may have been admitted that Admitted doesn't know. Their paths are recorded.
func (c Catalog) HasUnlisted() bool {
	last := c.LastVersion()
	return slices.Contains(c.Fields[admittedRecord], unlisted) || (len(last.Paths) > 0 && !c.Admitted(last))
}

// WithVersion returns a copy in which v is the last version, and reports whether that is a change.
// The caller then has to record the kinds of v's paths.
func (c Catalog) WithVersion(v Version) (_ Catalog, changed bool) {
	removed := slices.DeleteFunc(slices.Clone(v.Removed), c.WasRemoved)
	if c.LastVersion().digest == v.digest && len(removed) == 0 {
		return c, false
	}
	fields := map[string][]string{}
	for key, values := range c.Fields {
		if key == absentRecord || key == KeyOrder || strings.HasPrefix(key, orderPrefix) {
			continue
		}
		fields[key] = values
		if !IsRecord(key) && !v.Has(key) {
			fields[absentRecord] = append(fields[absentRecord], key)
		}
	}
	slices.Sort(fields[absentRecord])
	maps.Copy(fields, v.Orders)
	if len(removed) > 0 {
		fields[removedRecord] = slices.Concat(c.Fields[removedRecord], removed)
	}
	fields[admittedRecord] = c.admittedWith(v)
	c.Fields = fields
	return c, true
}

// admittedWith returns admittedRecord with v as the newest version.
func (c Catalog) admittedWith(v Version) []string {
	digests := slices.DeleteFunc(slices.Clone(c.Fields[admittedRecord]), func(digest string) bool {
		return digest == v.digest || digest == unlisted
	})
	digests = append(digests, v.digest)
	if len(digests) > maxAdmitted || c.HasUnlisted() {
		return slices.Concat([]string{unlisted}, digests[max(0, len(digests)-maxAdmitted):])
	}
	return digests
}

// Digest identifies the version.
func (v Version) Digest() string { return v.digest }

// VersionDigests returns the Digest of each version that is known to have been admitted.
func (c Catalog) VersionDigests() []string {
	return slices.DeleteFunc(slices.Clone(c.Fields[admittedRecord]), func(digest string) bool { return digest == unlisted })
}
