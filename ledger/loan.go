package ledger

// Loan stands for records that were read from memory and are needed for a moment only. After Return
// the ledger may use their memory for new records, which spares the garbage collector most of a
// busy log's bytes. The zero value is ready for use. One goroutine at a time.
//
// Why nobody sees bytes change:
//   - Whoever is given bytes of a chunk is counted as its borrower, under the ledger's mutex.
//   - Only Return takes that back. Those who read without a Loan stay borrowers for ever.
//   - A buffer is used again only if it has no borrower when it is evicted, under the same mutex.
//     From then on nobody can find it. It is durable, so the syncer has done with it, too.
type Loan struct{ chunks []*chunk }

// add counts a borrower of a chunk; on a nil Loan, one who never returns it. REQUIRES: the mutex.
func (l *Loan) add(c *chunk) {
	c.borrowers.Add(1)
	if l != nil {
		l.chunks = append(l.chunks, c)
	}
}

// Return says that nothing is used any more that was borrowed since the last Return. It does not
// block.
func (l *Loan) Return() {
	for _, c := range l.chunks {
		c.borrowers.Add(-1)
	}
	clear(l.chunks)
	l.chunks = l.chunks[:0]
}
