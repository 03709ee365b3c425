package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/streamread"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// checkMessagesFile checks the flag --messages of "ledger backup", so that the two outputs don't mix.
func checkMessagesFile(call *cli.Call, name string) error {
	if !call.AnyGiven("messages") {
		return nil
	}
	if name == "" || name == "-" || len(call.Args) < 2 || call.Args[1] == "-" {
		return cli.Misuse("with --messages, expected file names for both the backup and the messages")
	}
	keys, _ := filepath.Abs(call.Args[1])
	if messages, err := filepath.Abs(name); err != nil {
		return err
	} else if messages == keys {
		return cli.Misuse("expected different files for the backup and the messages, found %s twice", name)
	}
	return nil
}

// exportMessages writes the messages of a salvaged store to a file. If some cannot be read, it writes
// the others and then fails.
func exportMessages(
	ctx context.Context, call *cli.Call, p place, in *ledger.Inspection, machine *kvmachine.Machine, name string,
) error {
	streams, _, err := kvmachine.Streams(machine, "", "", math.MaxInt)
	if err != nil {
		return err
	}
	files, _ := filesOf(p.node) // inspectAll has reported the error.
	e := messageExport{replica: salvagedReplica{machine}, log: segmentFiles{files, in}, notes: call.Err}
	err = writeOutput(name, call.Out, func(out io.Writer) (string, error) {
		w := bufio.NewWriter(out)
		for _, info := range streams {
			if err := e.stream(ctx, w, info); err != nil {
				return "", err
			}
		}
		return fmt.Sprintf("%d messages of %d streams", e.written, len(streams)), w.Flush()
	})
	if err == nil && e.lost > 0 {
		return fmt.Errorf("%d of %d messages could not be read; another node may have them", e.lost, e.lost+e.written)
	}
	return err
}

// messageExport reads and counts the messages of a salvaged store.
type messageExport struct {
	replica       salvagedReplica
	log           segmentFiles
	notes         io.Writer
	written, lost uint64
}

// stream writes the readable messages of one stream, and reports each run of unreadable ones.
func (e *messageExport) stream(ctx context.Context, w io.Writer, info model.StreamInfo) error {
	var unreadable uint64 // how many messages just before opts.Offset
	var cause error
	opts := model.StreamReadOptions{Offset: info.First, Limit: model.MaxPageMessages}
	report := func() {
		if unreadable > 0 {
			fmt.Fprintf(e.notes, "stream %q: cannot read the offsets %d to %d: %v\n",
				info.Name, opts.Offset-unreadable, opts.Offset-1, cause)
		}
		e.lost, unreadable = e.lost+unreadable, 0
	}
	defer report()
	for opts.Offset < info.Next && ctx.Err() == nil {
		page, err := streamread.Page(e.replica, e.log, nil, info.Name, opts)
		switch {
		case err != nil && opts.Limit > 1:
			opts.Limit /= 2
		case err != nil || len(page.Messages) == 0:
			opts.Offset, unreadable, cause = opts.Offset+1, unreadable+1, err
		default:
			report()
			for i := range page.Messages {
				line := newMessageJSON(&page.Messages[i], valueFormat{})
				line.Stream = info.Name
				if err := writeJSONLine(w, line); err != nil {
					return err
				}
			}
			e.written += uint64(len(page.Messages))
			opts.Offset, opts.Limit = page.Next, min(2*opts.Limit, model.MaxPageMessages)
		}
	}
	return ctx.Err()
}

// salvagedReplica is the kvmachine.Replica of a machine without a running group.
type salvagedReplica struct{ machine *kvmachine.Machine }

// Current returns the machine.
func (r salvagedReplica) Current() *kvmachine.Machine { return r.machine }

// Serving returns nil.
func (salvagedReplica) Serving() error { return nil }

// Fail returns cause.
func (salvagedReplica) Fail(cause error) error { return cause }

// segmentHeaderBytes is the size of what precedes the records in a segment file; see docs/format.md.
const segmentHeaderBytes = 4096

// segmentFiles is the streamindex.Log of a stopped node. It verifies nothing: the index has the
// checksum of each message, so an intact message can be read even from a damaged entry.
type segmentFiles struct {
	files fs.FS
	in    *ledger.Inspection
}

// Peek copies the bytes at pos into dst, and reports whether it could.
func (s segmentFiles) Peek(dst []byte, pos raft.Position) bool { return s.read(dst, pos) == nil }

// ReadAt returns the bytes at pos.
func (s segmentFiles) ReadAt(pos raft.Position, length int) ([]byte, error) {
	dst := make([]byte, length)
	return dst, s.read(dst, pos)
}

func (s segmentFiles) read(dst []byte, pos raft.Position) error {
	size := s.in.SegmentSize
	i := slices.IndexFunc(s.in.Segments, func(f ledger.SegmentFile) bool { return f.Number == uint64(pos)/size })
	if i < 0 || uint64(pos)%size+uint64(len(dst)) > size {
		return fmt.Errorf("no segment file has the %d bytes at position %d", len(dst), pos)
	}
	f, err := s.files.Open(s.in.Segments[i].Path)
	if err != nil {
		return err
	}
	defer f.Close()
	if n, err := f.ReadAt(dst, segmentHeaderBytes+int64(uint64(pos)%size)); n < len(dst) {
		return fmt.Errorf("%s: %w", s.in.Segments[i].Path, err)
	}
	return nil
}
