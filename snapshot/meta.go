package snapshot

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Limits of a snapshot, checked before anything is allocated.
const (
	// maxChunkBytes is the maximum size of a chunk. It is larger than the target size,
	// statemachine.ImageChunkBytes, because a large key and its value must fit in one chunk.
	maxChunkBytes = 64 << 20
	// maxChunks bounds the chunks of a snapshot: 256 TiB at the usual chunk size.
	maxChunks = 1 << 30
)

// Identity identifies the group whose state a snapshot holds. Snapshots that have the same Identity
// and end at the same log entry hold the same state, but not necessarily the same bytes.
type Identity struct {
	// Cluster is the first 16 bytes of the SHA-256 of the cluster's name.
	Cluster [16]byte
	Group   raft.GroupID
	// Incarnation distinguishes a group from an earlier one with the same ID.
	Incarnation uint64
}

// String returns cluster/group/incarnation in hex, with only the first four bytes of Cluster.
func (id Identity) String() string {
	return fmt.Sprintf("%x/%x/%x", id.Cluster[:4], uint64(id.Group), id.Incarnation)
}

// Digest is a SHA-256 over a snapshot's Meta.Identity, Meta.Base and chunks. It is zero in a Meta
// returned by [BaseOnly].
type Digest [32]byte

// String returns the first eight bytes in hex.
func (d Digest) String() string { return hex.EncodeToString(d[:8]) }

// Meta describes a snapshot. It is immutable.
type Meta struct {
	Identity Identity
	// Base describes the last log entry that the snapshot includes. The log continues after that
	// entry.
	Base raft.Base
	// Chunks is the number of chunks, numbered from 0.
	Chunks uint32
	// Bytes is the total length of the chunks, excluding framing.
	Bytes uint64
	// Digest identifies the contents.
	Digest Digest
	// Checkpoint is set if the state is stored as an engine's files (statemachine.Checkpointer), from
	// which a [Reader] produces the chunks. A checkpoint can't be offered to a peer, and its Digest does
	// not cover the chunks. Except in [Reader.Meta], Chunks is 0 and Bytes is an estimate.
	Checkpoint bool
}

// name returns the name of a complete snapshot in its store.
func (m Meta) name() string {
	if m.Checkpoint {
		return fileName(m.Base.ID.Index, m.Digest, checkpointSuffix)
	}
	return fileName(m.Base.ID.Index, m.Digest, imageSuffix)
}

// clone returns a copy that shares no memory with m.
func (m Meta) clone() Meta {
	m.Base.Configuration = m.Base.Configuration.Clone()
	return m
}

// BaseOnly returns a Meta that has no snapshot data. Use it for a log group, which has no state
// machine. Such a Meta tells a lagging replica to replace its log with an empty one that continues
// after the entry base.ID.
func BaseOnly(id Identity, base raft.Base) Meta { return Meta{Identity: id, Base: base} }

// HasImage reports whether m describes a snapshot. It returns false for a Meta from [BaseOnly].
func (m Meta) HasImage() bool { return m.Digest != Digest{} }

// String names the snapshot in errors and logs.
func (m Meta) String() string {
	if !m.HasImage() {
		return fmt.Sprintf("base %v of group %v", m.Base.ID, m.Identity)
	}
	if m.Checkpoint {
		return fmt.Sprintf("checkpoint %v (%v) of group %v", m.Base.ID, m.Digest, m.Identity)
	}
	return fmt.Sprintf("snapshot %v (%d chunks, %d bytes, %v) of group %v",
		m.Base.ID, m.Chunks, m.Bytes, m.Digest, m.Identity)
}

// same reports whether two metas name the same bytes.
func (m Meta) same(o Meta) bool {
	return m.Identity == o.Identity && m.Digest == o.Digest && m.Chunks == o.Chunks && m.Bytes == o.Bytes &&
		bytes.Equal(raftwire.AppendBase(nil, m.Base), raftwire.AppendBase(nil, o.Base))
}

// check rejects a Meta that no correct sender produces.
func (m Meta) check() error {
	switch {
	case m.Base.ID.Index == 0 || m.Base.ID.Term == 0:
		return fmt.Errorf("the base must be an entry, found %v", m.Base.ID)
	case m.Chunks > maxChunks:
		return fmt.Errorf("at most %d chunks are allowed, found %d", maxChunks, m.Chunks)
	case m.Bytes > uint64(m.Chunks)*maxChunkBytes:
		return fmt.Errorf("%d chunks can't hold %d bytes", m.Chunks, m.Bytes)
	case !m.HasImage() && m.Chunks != 0:
		return fmt.Errorf("a base without a snapshot has no chunks, found %d", m.Chunks)
	}
	return nil
}

const identityBytes = 32

func appendIdentity(dst []byte, id Identity) []byte {
	dst = append(dst, id.Cluster[:]...)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(id.Group))
	return binary.LittleEndian.AppendUint64(dst, id.Incarnation)
}

func decodeIdentity(src []byte) (id Identity) {
	copy(id.Cluster[:], src)
	id.Group = raft.GroupID(binary.LittleEndian.Uint64(src[16:]))
	id.Incarnation = binary.LittleEndian.Uint64(src[24:])
	return id
}

// metaFixedBytes is the size of an encoded Meta without its base.
const metaFixedBytes = identityBytes + 4 + 8 + 32

// AppendMeta appends to dst the encoding in which a Meta is sent to a peer. It omits Meta.Checkpoint. The base extends
// to the end of the encoding, so the caller must store the length.
func AppendMeta(dst []byte, m Meta) []byte {
	dst = appendIdentity(dst, m.Identity)
	dst = binary.LittleEndian.AppendUint32(dst, m.Chunks)
	dst = binary.LittleEndian.AppendUint64(dst, m.Bytes)
	dst = append(dst, m.Digest[:]...)
	return raftwire.AppendBase(dst, m.Base)
}

// DecodeMeta decodes what [AppendMeta] wrote. It fails for a Meta that no correct sender produces.
func DecodeMeta(src []byte) (Meta, error) {
	if len(src) < metaFixedBytes || len(src) > metaFixedBytes+raftwire.MaxBaseBytes {
		return Meta{}, fmt.Errorf("expected %d to %d bytes that describe a snapshot, found %d",
			metaFixedBytes, metaFixedBytes+raftwire.MaxBaseBytes, len(src))
	}
	m := Meta{Identity: decodeIdentity(src)}
	src = src[identityBytes:]
	m.Chunks, m.Bytes = binary.LittleEndian.Uint32(src), binary.LittleEndian.Uint64(src[4:])
	copy(m.Digest[:], src[12:])
	var err error
	if m.Base, err = raftwire.DecodeBase(src[44:]); err != nil {
		return Meta{}, err
	}
	return m, m.check()
}
