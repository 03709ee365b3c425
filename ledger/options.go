package ledger

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Sizes in bytes.
const (
	pageSize   = 4096
	sectorSize = 512
	// minSegmentSize is the smallest S that docs/internals/format.md allows.
	minSegmentSize = 64 << 10
	maxSegmentSize = 1 << 40
	// firstChunk is how much space a new ledger begins with, so that ten thousand groups fit a small
	// disk.
	firstChunk = 32 << 10
	// spareBytes of provisioned space are kept for entries other than data when the device is full.
	spareBytes = 8 << 10
	// readBlock is how much a reader reads at once.
	readBlock = 128 << 10
	// waypointBytes is the distance between the waypoints of the index.
	waypointBytes = 64 << 10
)

// Default options.
const (
	defaultSegmentSize = 64 << 20
	DefaultChunkBytes  = 1 << 20
	DefaultTailBytes   = 4 << 20
)

// FormatInitial is the entry format of a new log, until a raft.KindFormat entry changes it.
const FormatInitial = 1

// Identity identifies the replica that a ledger belongs to. [Create] stores the identity in the
// ledger's directory, and Open refuses a directory with a different identity.
type Identity struct {
	// Cluster is the first 16 bytes of the SHA-256 of the cluster's name.
	Cluster [16]byte
	Group   raft.GroupID
	// Incarnation distinguishes a group from earlier groups that had the same ID. The first
	// incarnation is 1. The records' header checksums depend on Cluster, Group and Incarnation.
	Incarnation uint64
	Node        raft.NodeID
	// Directory is the UUID of the node's directory.
	Directory [16]byte
}

// seed returns the checksum that the log's first record chains to (docs/internals/format/log.md, "Record").
func (id Identity) seed() uint32 {
	var b [32]byte
	copy(b[:], id.Cluster[:])
	binary.LittleEndian.PutUint64(b[16:], uint64(id.Group))
	binary.LittleEndian.PutUint64(b[24:], id.Incarnation)
	return crc32.Checksum(b[:], castagnoli)
}

// check compares id with the identity found in a file.
func (id Identity) check(file string, found Identity) error {
	fields := []struct{ name, want, found string }{
		{"cluster", hex.EncodeToString(id.Cluster[:]), hex.EncodeToString(found.Cluster[:])},
		{"group", fmt.Sprint(id.Group), fmt.Sprint(found.Group)},
		{"incarnation", fmt.Sprint(id.Incarnation), fmt.Sprint(found.Incarnation)},
		{"node", string(id.Node), string(found.Node)},
		{"directory", hex.EncodeToString(id.Directory[:]), hex.EncodeToString(found.Directory[:])},
	}
	for _, f := range fields {
		if f.want != f.found {
			return &IdentityError{Path: file, Field: f.name, Want: f.want, Found: f.found}
		}
	}
	return nil
}

// Options are the settings of a ledger. Zero values mean the defaults.
type Options struct {
	// FS is the file system. Default: the operating system's.
	FS vfs.FS
	// Dir is the group's directory; required.
	Dir string
	// Identity identifies the replica. Group, Incarnation and Node are required.
	Identity Identity
	// SegmentSize is the size of a segment in bytes: a power of two from 64 KiB to 1 TiB. The
	// default for Create is 64 MiB. For Open, SegmentSize must be 0 or the size with which the
	// ledger was created.
	SegmentSize uint64
	// Format is the highest entry format (see [Ledger.FormatAt]) that the caller supports. Open
	// returns a *FormatError if the log has switched to a higher format, even if the switch is not
	// committed yet. Default FormatInitial.
	Format uint32
	// ChunkBytes is how much space is preallocated and filled with zeros at a time, in bytes; a
	// small log uses smaller chunks. The value is rounded up to a multiple of 4 KiB, and limited to
	// one segment. Default 1 MiB or a quarter of a segment, whichever is less.
	ChunkBytes uint64
	// TailBytes limits the in-memory cache of the log's newest records, in bytes. Records that are
	// not durable yet stay in memory regardless of the limit. Default 4 MiB.
	TailBytes int
	// RecycleSegments limits how many trimmed segment files are kept for reuse. The default is 1. A
	// negative value keeps no files.
	RecycleSegments int
	// Logger receives rare events, such as recovery, trims and a full disk. By default nothing is
	// logged.
	Logger *slog.Logger
	// Progress, if not nil, receives the progress of Open.
	Progress Progress
	// Damage, if not nil, is notified of damaged records that reads encounter.
	Damage DamageObserver
}

// DamageObserver is notified when reading a record fails with a *CorruptionError or *FormatError.
type DamageObserver interface {
	// Damaged is called with the read's error, on the reading goroutine. It must not block.
	Damaged(err error)
}

// Progress receives reports on the progress of Open.
type Progress interface {
	// Recovered reports Open's progress through the segment files. The arguments done and total are
	// in bytes. If Recovered returns an error, Open returns that error and writes nothing.
	Recovered(done, total uint64) error
}

// validate checks the options, and returns one error that lists all problems, or nil.
func (o Options) validate() error {
	var errs []error
	fault := func(format string, args ...any) { errs = append(errs, fmt.Errorf("ledger: options: "+format, args...)) }
	if o.Dir == "" {
		fault("Dir is missing")
	}
	if o.Identity.Group == 0 {
		fault("Identity.Group is 0, which is not a group")
	}
	if o.Identity.Incarnation == 0 {
		fault("Identity.Incarnation is 0, the first is 1")
	}
	if n := len(o.Identity.Node); n == 0 || n > maxNodeLen {
		fault("Identity.Node has %d bytes, expected 1 to %d", n, maxNodeLen)
	}
	if s := o.SegmentSize; s != 0 && !validSegmentSize(s) {
		fault("SegmentSize is %d, expected a power of two from %d to %d", s, minSegmentSize, uint64(maxSegmentSize))
	}
	if o.TailBytes < 0 {
		fault("TailBytes is %d, expected 0 or more", o.TailBytes)
	}
	return errors.Join(errs...)
}

func validSegmentSize(s uint64) bool {
	return s >= minSegmentSize && s <= maxSegmentSize && s&(s-1) == 0
}

// withFS fills in the file system, and resolves Dir on it.
func (o Options) withFS() Options {
	if o.FS == nil {
		o.FS = fs.OS
	}
	o.Dir = fs.Resolve(o.FS, o.Dir)
	return o
}

// withDefaults replaces zero values with the defaults. SegmentSize must already be set.
func (o Options) withDefaults() Options {
	if o.Format == 0 {
		o.Format = FormatInitial
	}
	if o.ChunkBytes == 0 {
		o.ChunkBytes = min(DefaultChunkBytes, o.SegmentSize/4)
	}
	o.ChunkBytes = min(pageCeil(o.ChunkBytes), o.SegmentSize)
	if o.TailBytes == 0 {
		o.TailBytes = DefaultTailBytes
	}
	if o.RecycleSegments == 0 {
		o.RecycleSegments = 1
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// layout names the files of a group's directory (docs/internals/format/directory.md, "A replica's directory").
type layout struct{ dir string }

func (d layout) group() string { return path.Join(d.dir, "GROUP") }

func (d layout) base(epoch uint32) string { return path.Join(d.dir, fmt.Sprintf("base-%08x", epoch)) }

func (d layout) ledger(epoch uint32) string {
	return path.Join(d.dir, fmt.Sprintf("ledger-%08x", epoch))
}

func (d layout) segment(epoch uint32, number uint64) string {
	return path.Join(d.ledger(epoch), fmt.Sprintf("%016x.seg", number))
}

func (d layout) sidecar(epoch uint32, number uint64) string {
	return path.Join(d.ledger(epoch), fmt.Sprintf("%016x.idx", number))
}

func pageFloor[T ~uint64](n T) T { return n &^ (pageSize - 1) }

func pageCeil[T ~uint64](n T) T { return (n + pageSize - 1) &^ (pageSize - 1) }
