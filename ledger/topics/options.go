package topics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Log is the replicated log that an [Index] reads. *node.Group implements Log.
type Log interface {
	// Ledger returns this replica's log.
	Ledger() *ledger.Ledger
	// Applied returns the Raft index of the last entry that the Index may read. That entry and all
	// earlier entries must be committed and durable on this replica.
	Applied() raft.Index
	// WaitApplied blocks until Applied returns at least the given Raft index, or ctx is done. If
	// WaitApplied returns an error that matches ErrClosed, the Index stops. After any other error
	// the Index calls WaitApplied again.
	WaitApplied(ctx context.Context, index raft.Index) error
}

// Message is the metadata that Options.Parse extracts from an entry.
type Message struct {
	// Topic is the name of the message's topic, 1 to 255 bytes long.
	Topic []byte
	// Queue is the number of the queue within the topic. It must not be negative.
	Queue int32
	// Offset is the message's number in its queue. It must be at least 0, and greater than the
	// offsets of all earlier messages in the queue.
	Offset int64
	// Keys are the keys by which [Index.ByKey] finds the message. Optional.
	Keys [][]byte
}

// Options are the settings of an Index. Zero values mean the defaults.
type Options struct {
	// Dir is a directory for the exclusive use of this index. It is created if necessary. Its
	// contents can be rebuilt from the log. Required.
	Dir string
	// Log is the log to index. Close the index before you close the node. Required.
	Log Log
	// Parse extracts a message's metadata from the body of a log entry, and stores the metadata in
	// m. It returns false if the body is not a message. Parse is not called for Raft's internal
	// entries. The result must depend only on the body. Parse receives an empty m, and may append
	// to m.Keys. The slices that Parse stores in m may point into body. Parse is never called
	// concurrently. Required.
	Parse func(body []byte, m *Message) bool
	// Version is a version number that you choose for your Parse function. Increase it when Parse's
	// result changes for existing messages. Index files that were written with another Version are
	// rebuilt.
	Version uint32
	// FileBytes is how many bytes of the log one index file normally covers. After a crash, the
	// index rereads up to about that many bytes of the log. The default is 512 MiB, and the minimum
	// is 64 KiB.
	FileBytes uint64
	// FS is the file system. Default: the operating system's.
	FS vfs.FS
	// Logger receives rare events, such as damage, a full disk and skipped messages. Default:
	// slog.Default(). Unless Manual is set, a slow log handler does not block indexing or lookups.
	Logger *slog.Logger
	// Manual prevents the index from starting goroutines. A test harness then drives the index by
	// calling Index.Turn.
	Manual bool
}

const (
	defaultFileBytes = 512 << 20
	minFileBytes     = 64 << 10
)

// validate returns an error that lists every missing or invalid option, or nil if there is none.
func (o Options) validate() error {
	var errs []error
	fault := func(format string, args ...any) { errs = append(errs, fmt.Errorf("topics: options: "+format, args...)) }
	if o.Dir == "" {
		fault("Dir is missing")
	}
	if o.Log == nil {
		fault("Log is missing")
	}
	if o.Parse == nil {
		fault("Parse is missing")
	}
	if o.FileBytes != 0 && o.FileBytes < minFileBytes {
		fault("FileBytes is %d, expected at least %d", o.FileBytes, minFileBytes)
	}
	return errors.Join(errs...)
}

func (o Options) withDefaults() Options {
	if o.FileBytes == 0 {
		o.FileBytes = defaultFileBytes
	}
	if o.FS == nil {
		o.FS = fs.OS
	}
	o.Dir = fs.Resolve(o.FS, o.Dir)
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	return o
}
