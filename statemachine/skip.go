package statemachine

// SkippingBatch is a Batch that can skip revisions. A key-value store skips revisions when it
// raises its revision for a restore or an import. To support those operations, an engine's batches
// must implement this interface.
type SkippingBatch interface {
	Batch
	// AdvanceTo is like Batch.Advance, but starts the given revision, which must be above the
	// batch's current revision. The revisions in between have no changes.
	AdvanceTo(Revision)
}
