package snapshot

// For the external tests.
const MaxChunkBytes = maxChunkBytes
