package tablecatalog

import (
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The batches of a bulk delete are transactions like any other. So that an undo can tell them from the deletes of other
// clients in between, each has a comparison that always holds, and whose number identifies the bulk delete.

const (
	// No key has as many versions as a number with this top byte.
	bulkTag      = 0x5b << 56
	bulkMoreFlag = 1 << 55
)

// BulkID identifies a bulk delete. It is never 0.
type BulkID uint64

// NewBulkID returns a random ID.
func NewBulkID() BulkID { return 1 + rand.N(BulkID(bulkMoreFlag-1)) }

// Tag returns the comparison for a batch. The caller must have the right to read key. more says whether another batch
// may follow.
func (id BulkID) Tag(key []byte, more bool) model.Compare {
	number := bulkTag | uint64(id)
	if more {
		number |= bulkMoreFlag
	}
	return model.Version(key).NotEquals(number)
}

// BulkOf returns what Tag has put into a transaction, which may be nil. The ID is 0 if there is no tag.
func BulkOf(txn *model.Txn) (_ BulkID, more bool) {
	if txn == nil {
		return 0, false
	}
	for _, c := range txn.Compares {
		if c.Target == kvop.TargetVersion && c.Operator == kvop.NotEqual && c.Number>>56 == bulkTag>>56 {
			return BulkID(c.Number & (bulkMoreFlag - 1)), c.Number&bulkMoreFlag != 0
		}
	}
	return 0, false
}
