package raft

// Deprecated names.
const (
	// MsgImage is MsgSnapshot.
	//
	// Deprecated: use MsgSnapshot.
	MsgImage = MsgSnapshot
	// Image is Snapshot.
	//
	// Deprecated: use Snapshot.
	Image = Snapshot
)

// ImageMeta is SnapshotMeta.
//
// Deprecated: use SnapshotMeta.
type ImageMeta = SnapshotMeta

// ImageSent is SnapshotSent.
//
// Deprecated: use SnapshotSent.
func (c *Core) ImageSent(to NodeID, id EntryID, ok bool) { c.SnapshotSent(to, id, ok) }
