package undo

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

const defaultMinKeys = 10

// deleteID is LargeDelete.ID. It has what a second search needs to group the same revisions again.
type deleteID struct {
	first, last model.Revision
	// minKeys is that of the search, because it decides which deletes form a series.
	minKeys uint64
	// store is set for a former store, whose revisions mean nothing in the present one.
	store raft.GroupID
}

// String returns FIRST[-LAST[/MINKEYS]][@STORE].
func (id deleteID) String() string {
	s := fmt.Sprint(id.first)
	if id.last != id.first {
		s += fmt.Sprint("-", id.last)
		if id.minKeys != defaultMinKeys {
			s += fmt.Sprint("/", id.minKeys)
		}
	}
	if id.store != 0 {
		s += fmt.Sprint("@", uint64(id.store))
	}
	return s
}

func parseDeleteID(s string) (deleteID, error) {
	invalid := fmt.Errorf("expected the ID of a listed delete, such as 41 or 41-57, found %.40q", s)
	words := regexp.MustCompile(`^(\d+)(?:-(\d+)(?:/(\d+))?)?(?:@(\d+))?$`).FindStringSubmatch(s)
	if words == nil {
		return deleteID{}, invalid
	}
	var n [4]uint64
	for i, word := range words[1:] {
		var err error
		n[i], err = strconv.ParseUint(cmp.Or(word, "0"), 10, 64)
		if err != nil || (word != "" && n[i] == 0) {
			return deleteID{}, invalid
		}
	}
	id := deleteID{
		first: model.Revision(n[0]), last: model.Revision(cmp.Or(n[1], n[0])),
		minKeys: cmp.Or(n[2], defaultMinKeys), store: raft.GroupID(n[3]),
	}
	if id.first < 2 || id.last < id.first { // The first revision has nothing to delete.
		return deleteID{}, invalid
	}
	return id, nil
}
