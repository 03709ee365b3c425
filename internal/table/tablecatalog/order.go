package tablecatalog

import (
	"cmp"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Migration is the record of a migration.
type Migration struct {
	Progress
	// Revision is that of the record's last change.
	Revision model.Revision
}

// Migrations has a table's records by name.
type Migrations map[string]Migration

// Order returns the names of the recorded migrations. Those without a place come first, because a version can't add a
// migration without declaring them.
func (records Migrations) Order() (names []string) {
	for name, r := range records {
		if r.IsRecorded() {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(x, y string) int {
		a := records[x]
		b := records[y]
		return cmp.Or(cmp.Compare(a.Place, b.Place), cmp.Compare(a.Began, b.Began),
			cmp.Compare(a.Revision, b.Revision), cmp.Compare(x, y))
	})
	return names
}

// Agree reports whether a version's migrations agree with the order: they must be its beginning, or all of it followed
// by new ones. A retired one may also stand where the table has skipped it. known counts those up to the last that is
// recorded.
func (records Migrations) Agree(declared []string, isRetired func(i int) bool) (known int, agree bool) {
	known = len(declared)
	for known > 0 && !records[declared[known-1]].IsRecorded() {
		known--
	}
	order := records.Order()
	missing := len(order)
	// Releases up to 0.12 record no place, and let a program drop a migration without a declaration.
	placed := slices.DeleteFunc(order, func(name string) bool { return records[name].Place == 0 })
	for i, name := range declared[:known] {
		switch r := records[name]; {
		case !r.IsRecorded() && isRetired(i):
			continue
		case !r.IsRecorded():
			return known, false
		case r.Place == 0:
		case name != placed[0], i+1 < r.Place:
			return known, false
		default:
			placed = placed[1:]
		}
		missing--
	}
	adds := known < len(declared)
	return known, missing == 0 || !adds
}

// HasHad reports whether a row has had a migration.
func (records Migrations) HasHad(name string, rowKey []byte, mark RowMark) bool {
	return mark.hasHad(name, records[name].HasPassed(rowKey))
}

// Paid returns the mark of a row that is now in the form of these migrations.
func (records Migrations) Paid(names []string, rowKey []byte, mark RowMark) RowMark {
	mark.Owes = without(mark.Owes, names)
	updates := mark.Updates
	mark.Updates = nil
	for _, u := range updates {
		u.Due = without(u.Due, names)
		if len(u.Due) > 0 {
			mark.Updates = append(mark.Updates, u)
		}
	}
	mark.Has = slices.DeleteFunc(slices.Concat(mark.Has, without(names, mark.Has)), func(name string) bool {
		return records[name].HasPassed(rowKey)
	})
	return mark
}
