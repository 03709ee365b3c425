package topics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Log is a replica of a log group. *node.Group is one.
type Log interface {
	// Ledger is the log on this replica.
	Ledger() *ledger.Ledger
	// Applied is the last entry that this replica knows to be committed and has made durable.
	Applied() raft.Index
	// WaitApplied blocks until Applied has reached an index, or ctx is done. An error of kind
	// fault.Closed means that this will not happen any more; after others the Index asks again.
	WaitApplied(ctx context.Context, index raft.Index) error
}

// Message is what Options.Parse says of an entry.
type Message struct {
	// Topic has 1 to 255 bytes.
	Topic []byte
	// Queue is the number of the topic's queue, from 0 on.
	Queue int32
	// Offset is the message's number in its queue, from 0 on, above those of all earlier messages.
	Offset int64
	// Keys are what ByKey finds the message by. May be empty.
	Keys [][]byte
}

// Options are the settings of an Index. Zero values mean the defaults.
type Options struct {
	// Dir is the directory of the index's files, used by this index alone; it is made if need be.
	// Everything in it can be made again from the log. Required.
	Dir string
	// Log is what is indexed. Close the index before the node. Required.
	Log Log
	// Parse says which message the body of a data entry holds, or false for none. It must depend on
	// the body alone. m is empty but for the capacity of m.Keys; append to that. Slices may point into
	// body, which is valid until Parse returns or longer. One call at a time. Required.
	Parse func(body []byte, m *Message) bool
	// Version is that of Parse. Raise it when Parse gives something else for old messages: files of
	// another version are made again.
	Version uint32
	// FileBytes is how much of the log a file covers, in bytes. After a crash at most about so much is
	// read again. Default 512 MiB, at least 64 KiB.
	FileBytes uint64
	// FS is the file system. Default: the operating system's.
	FS vfs.FS
	// Logger gets what happens rarely: damage, a full disk, messages that are left out. Default:
	// slog.Default(). No goroutine of the index waits for it.
	Logger *slog.Logger
	// Manual: no goroutine is started. A harness calls Index.Turn, and the logger's handler is called
	// at once.
	Manual bool
}

const (
	defaultFileBytes = 512 << 20
	minFileBytes     = 64 << 10
)

// Validate reports every fault of the options at once.
func (o Options) Validate() error {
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
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	return o
}
