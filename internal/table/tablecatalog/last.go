package tablecatalog

import "slices"

// IsLast reports whether v is the LastVersion, apart from paths that an earlier release has added since v was recorded.
// Every put calls it, so it allocates nothing.
func (c Catalog) IsLast(v Version) bool {
	for record, names := range v.Orders {
		if !slices.Equal(c.Fields[record], names) {
			return false
		}
	}
	if digests := c.Fields[admittedRecord]; len(digests) > 0 {
		return digests[len(digests)-1] == v.digest
	}
	// Only earlier releases have prepared the table. Their details may be missing, which a put leaves as it is.
	for path, kinds := range c.Fields {
		if !IsRecord(path) && len(kinds) > 0 && !v.Has(path) {
			return false
		}
	}
	return true
}
