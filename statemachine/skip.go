package statemachine

// SkippingBatch is a Batch that can skip revisions. A key-value store skips revisions when a
// restore from a backup or an import makes its revision jump ahead. To support those operations, an
// engine's batches must implement this interface.
type SkippingBatch interface {
	Batch
	// AdvanceTo is like Batch.Advance, but starts the given revision, which must be above the
	// batch's current revision. The skipped revisions have no changes.
	AdvanceTo(Revision)
}
