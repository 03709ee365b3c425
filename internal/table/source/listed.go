package source

import (
	"bytes"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// listedRows has the rows that the queries of a client's transaction have listed. A program that writes one such row
// usually writes the others too, so the first write reads ahead for a group of them. A query whose rows are not
// written costs no further request, and needs no further right.
type listedRows struct {
	// mu is not the attempt's, because a scan adds rows while it has locked the transaction.
	mu sync.Mutex
	// groups has at most kvlimit.MaxOps rows, by their keys in the store. No transaction can write more.
	groups map[string]*rowGroup
}

// rowGroup is a batch of neighbors in a query.
type rowGroup struct {
	limit BatchLimit
	// rows have only keys and leases.
	rows    []model.Item
	fetched bool
}

func listedIn(tx *txn.Tx) *listedRows {
	attempt, state := lockState(tx)
	defer attempt.Mu.Unlock()
	return &state.listed
}

// ListRows returns a function that records the rows of one query, if the source can write them.
func ListRows(from Source) func(row model.Item) {
	s, ok := AsUpdate(from)
	if !ok || !Prefetches(s.Tx) {
		return func(model.Item) {}
	}
	listed := listedIn(s.Tx)
	var group *rowGroup
	return func(row model.Item) { group = listed.add(group, row) }
}

// add puts a row into a group, or into a new one if that is nil or closed. It returns the group for the next row.
func (l *listedRows) add(group *rowGroup, row model.Item) *rowGroup {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.groups[string(row.Key)] != nil {
		return group
	}
	if l.groups == nil || len(l.groups) == kvlimit.MaxOps {
		l.groups = map[string]*rowGroup{}
	}
	if group == nil || group.fetched || group.limit.Reached() {
		group = &rowGroup{limit: BatchLimit{Size: DefaultBatchRows}}
	}
	group.limit.Add(len(row.Value))
	// The key shares its memory with the value.
	group.rows = append(group.rows, model.Item{Key: bytes.Clone(row.Key), Lease: row.Lease})
	l.groups[string(row.Key)] = group
	return group
}

// TakeListed returns the rows of a row's group, unless they were taken before. It reports whether the group has other
// rows.
func TakeListed(tx *txn.Tx, storeKey []byte) (rows []model.Item, grouped bool) {
	l := listedIn(tx)
	l.mu.Lock()
	defer l.mu.Unlock()
	group := l.groups[string(storeKey)]
	switch {
	case group == nil, len(group.rows) == 1:
		return nil, false
	case group.fetched:
		return nil, true
	}
	group.fetched = true
	return group.rows, true
}
