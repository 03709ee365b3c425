package undo

import (
	"bytes"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxDroppedTables limits the memory of search.dropped.
const maxDroppedTables = 1 << 16

// deletion tells what a user deleted in one revision from what the store and its libraries did.
type deletion struct {
	search   *search
	revision model.Revision
	// at is zero for a revision in a snapshot, whose history shows only which keys were deleted.
	at   time.Time
	keys [][]byte
	// bulk is set if the revision is a batch of a table's bulk delete, and more if another may follow.
	bulk tablecatalog.BulkID
	more bool
	// catalogs caches which tables had a catalog before the revision.
	catalogs map[string]bool
}

// usersKeys returns the keys that count as a user's delete.
func (d *deletion) usersKeys() [][]byte {
	if len(d.keys) == 0 || d.isExpiry() {
		return nil
	}
	// The keys of a consumer go with its record, and those of a table with its rows or its catalog.
	consumers, tables := map[string]bool{}, map[string]bool{}
	for _, key := range d.keys {
		switch table, section := d.tableOf(key); {
		case consumerkeys.Has(key):
			consumers[string(key)] = true
		case section == "catalog":
			d.search.noteDropped(table)
		case section == "row":
			tables[table] = true
		}
	}
	if d.bulk != 0 { // The last batches of a drop have no rows.
		return d.keys
	}
	var own [][]byte
	leased := true // A revision that ends locks begins with leased keys. Others are not worth a read for each key.
	for _, key := range d.keys {
		table, _ := d.tableOf(key)
		counts := true
		switch {
		case consumerkeys.Has(key):
			counts = consumers[string(consumerkeys.RecordOf(key))]
		case table != "":
			counts = tables[table] || d.search.dropped[table]
		case lockqueue.IsMarker(key):
			counts = false
		case leased:
			item := d.before(key)
			leased = item.Lease != 0
			counts = !belongsToLock(&item)
		}
		if counts {
			own = append(own, key)
		}
	}
	if len(own) < len(d.keys) && d.isRangeStep(len(own) > 0) {
		return d.keys // The steps of a range delete are joined by their sizes and bounds.
	}
	return own
}

func (s *search) noteDropped(table string) {
	if s.dropped == nil || len(s.dropped) == maxDroppedTables {
		s.dropped = map[string]bool{}
	}
	s.dropped[table] = true
}

// isExpiry reports whether the keys went with expired leases. In a snapshot, any lease that has ended counts.
func (d *deletion) isExpiry() bool {
	if !d.at.IsZero() {
		return kvmachine.IsClock(d.search.entry)
	}
	return !slices.ContainsFunc(d.keys, func(key []byte) bool {
		item := d.before(key)
		if _, section := d.tableOf(key); section == "due" && parseDeadline(&item).After(d.search.until) {
			return true // A table revokes the lease of a row that is deleted before its time.
		}
		return item.Lease == 0 || d.search.hasLease(item.Lease)
	})
}

// isRangeStep reports whether the revision is a user's range delete, or a step of one, although some keys look like
// upkeep. hasOwn tells whether any doesn't.
func (d *deletion) isRangeStep(hasOwn bool) bool {
	span := d.span(d.keys)
	if span == nil {
		return false
	}
	if i := d.search.continued(d.step(d.keys), *span); i >= 0 && !d.search.open[i].doubtful {
		return true
	}
	switch {
	case d.at.IsZero():
		return hasOwn && isNearlyFull(uint64(len(d.keys)))
	case hasOwn:
		return true
	case consumerkeys.Has(span.From): // Workers clear only their transient keys, and bodies that no job refers to.
		lasting := func(key []byte) bool { return !consumerkeys.IsTransient(key) }
		return !consumerkeys.IsBody(span.From) && slices.ContainsFunc(d.keys, lasting)
	}
	table, _ := d.tableOf(d.keys[0])
	return table != "" && !kvmachine.IsTxn(d.search.entry) // A table purges its indexes in transactions.
}

// step returns the delete of some of the keys, without its parts.
func (d *deletion) step(keys [][]byte) *burst {
	prefix := bytes.Clone(keys[0])
	for _, key := range keys {
		prefix = commonPrefix(prefix, key)
	}
	return &burst{
		LargeDelete: LargeDelete{
			Revision: d.revision, LastRevision: d.revision, Time: d.at, Keys: uint64(len(keys)), Prefix: prefix,
		},
		head:     d.revision,
		lastTime: d.at,
		lastKey:  bytes.Clone(keys[len(keys)-1]),
	}
}

// span returns the bounds of the range delete that may have removed keys, or nil if none has.
func (d *deletion) span(keys [][]byte) *model.Span {
	if d.at.IsZero() {
		return &model.Span{From: keys[0], To: keyAfter(keys[len(keys)-1])}
	}
	return kvmachine.DeletedRange(d.search.entry)
}

// partOf returns the part that consists of one key.
func (d *deletion) partOf(key []byte) Part {
	table, section := d.tableOf(key)
	if table == "" {
		return Part{Prefix: key, Keys: 1}
	}
	part := Part{Prefix: key[:len(table)+1], Keys: 1, Table: table}
	if section == "row" {
		part.Rows = 1
	}
	return part
}

// tableOf is like tablecatalog.SectionOf, but returns nothing for a key that only looks like a table's.
func (d *deletion) tableOf(key []byte) (table, section string) {
	table, section = tablecatalog.SectionOf(key)
	if name, isCounter := bytes.CutSuffix(key, []byte("/last-id")); isCounter && table == "" {
		table = string(name)
	}
	if table == "" {
		return "", ""
	}
	exists, known := d.catalogs[table]
	if !known {
		exists = tablecatalog.IsCatalog(d.before([]byte(table + "/catalog")))
		if d.catalogs == nil {
			d.catalogs = map[string]bool{}
		}
		d.catalogs[table] = exists
		if exists {
			delete(d.search.dropped, table) // It was created again.
		}
	}
	if !exists && !d.search.dropped[table] {
		return "", ""
	}
	return table, section
}

// before returns a key's item before the revision. If that can't be read, it is empty, so that the delete is listed.
func (d *deletion) before(key []byte) model.Item {
	page, err := d.search.read(model.RangeOptions{From: key, To: keyAfter(key), Revision: d.revision - 1})
	if err != nil || len(page.Items) == 0 {
		return model.Item{}
	}
	return page.Items[0]
}
