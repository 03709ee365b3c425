package tablecatalog

import "maps"

// CanTakeEntries reports whether a row from the time of the catalog past can return to the table with the index entries
// that it had then, so that no index needs a rebuild.
func (c Catalog) CanTakeEntries(past Catalog) bool {
	if c.Format != past.Format || c.Encoding != past.Encoding || (past.TTL && !c.TTL) {
		return false
	}
	for name, x := range c.Indexes {
		then := past.Indexes[name]
		switch {
		case x.State == Unbuilt && !x.Rebuild: // It was dropped, and needs no entries.
		case x.State != Ready, then.State != Ready:
			return false
		case x.Generation != then.Generation, x.Definition != then.Definition, x.Compact != then.Compact:
			return false
		}
	}
	return true
}

// Keep promises that each transaction which writes a row of the table also writes the row's keys in the indexes of c.
// The Guard then marks no index, for as long as the table has exactly those.
func (g *Guard) Keep(table string, c Catalog) { g.kept[table] = c.Indexes }

func (g *Guard) keeps(name string, t *table) bool {
	indexes, promised := g.kept[name]
	return promised && t.current != nil && maps.Equal(indexes, t.current.Indexes)
}
