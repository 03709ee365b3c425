package txn

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A transaction counts the bytes that it holds for its commit, so that it fails before it fills the memory of a process
// that may be a replica. The count leaves out the encoding, so it refuses nothing that the store would accept.

// smallBytes is the size up to which a transaction does not look up its store's limit.
const smallBytes = 8 << 10

// fits reports whether the store could accept a commit of this size. Otherwise it fails the transaction.
func (tx *Tx) fits(bytes int) bool {
	if bytes <= smallBytes {
		return true
	}
	if tx.entryLimit == 0 {
		tx.entryLimit = txscope.EntryLimit(tx.db)
	}
	if bytes > tx.entryLimit && tx.err == nil {
		tx.err = tooManyBytes(tx.entryLimit)
	}
	return bytes <= tx.entryLimit
}

// grow changes the size of the commit, and reports whether it still fits.
func (tx *Tx) grow(bytes int) bool {
	tx.bytes += bytes
	return tx.fits(tx.bytes)
}

// measure counts the size of the commit anew.
func (tx *Tx) measure() {
	tx.bytes = tx.buffer.cleared.size()
	for _, e := range tx.buffer.all() {
		tx.bytes += e.write.size(e.key)
	}
	for i := range tx.appends {
		tx.bytes += appendSize(&tx.appends[i])
	}
	for i := range tx.required {
		tx.bytes += conditionSize(&tx.required[i])
	}
}

func tooManyBytes(limit int) error {
	most := fmt.Sprint(limit, " bytes")
	if limit == kvlimit.LargestEntryBytes { // The store may be remote, and have a lower limit.
		most = fmt.Sprintf("%d bytes (%d with the largest segments)", kvlimit.MaxEntryBytes, limit)
	}
	return &model.InvalidError{Field: "transaction", Err: model.ErrTooLarge,
		Problem: fmt.Sprintf("expected at most %s, found more; split it into several", most)}
}

func (w *write) size(key []byte) int {
	if w.kind == 0 {
		return 0
	}
	return len(key) + len(w.value)
}

func (s intervals) size() (bytes int) {
	for _, r := range s {
		bytes += len(r.from) + len(r.to)
	}
	return bytes
}

func appendSize(op *model.Op) int {
	bytes := len(op.Stream) + len(op.Key) + len(op.Value)
	for _, h := range op.Headers {
		bytes += len(h.Name) + len(h.Value)
	}
	return bytes
}

func conditionSize(c *model.Compare) int { return len(c.Key) + len(c.To) + len(c.Value) }
