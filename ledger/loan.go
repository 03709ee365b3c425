package ledger

// Loan lets a reader borrow records from the ledger's in-memory cache; see [Reader.BorrowBatch].
// After [Loan.Return], the ledger can reuse the records' memory. This reuse avoids most of the
// allocations of a busy log. The zero value is ready for use. A Loan is not safe for concurrent
// use.
//
// The ledger reuses a buffer only if the buffer's records are durable and every reader of the
// buffer has called Return. A buffer that was read without a Loan is never reused.
type Loan struct{ chunks []*chunk }

// add counts a borrower of a chunk. With a nil Loan, the chunk is never returned. REQUIRES: the mutex.
func (l *Loan) add(c *chunk) {
	c.borrowers.Add(1)
	if l != nil {
		l.chunks = append(l.chunks, c)
	}
}

// Return releases all records that were borrowed since the last Return. The records must not be
// used afterwards. Return does not block.
func (l *Loan) Return() {
	for _, c := range l.chunks {
		c.borrowers.Add(-1)
	}
	clear(l.chunks)
	l.chunks = l.chunks[:0]
}
