package archive

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// copiedSnapshot is a snapshot whose files are stored, and which no manifest names yet.
type copiedSnapshot struct {
	group  Group
	point  checkpoint
	end    tip
	writer *writer
	// logTime is the time of the entry after which the snapshot needs the log.
	logTime int64
	// chain is set if that log was copied as well.
	chain *chain
	// required is dueCopy.required.
	required bool
	// follows is the group's last checkpoint when a run first added the copy, and empty if the group had none. It is
	// nil until then.
	follows *file
}

// mayBePruned reports whether a prune can have removed the copy's files: other writers may build on the manifest of an
// attempt that has failed. A prune removes checkpoints in order, so the copy is safe while the one before it is listed.
func (s *copiedSnapshot) mayBePruned(g *groupHistory) bool {
	if s.follows == nil {
		return false
	}
	for _, c := range g.Chains {
		for _, point := range c.Checkpoints {
			if point.File == *s.follows || point.File == s.point.File {
				return false
			}
		}
	}
	return true
}

// copySnapshot stores a snapshot's files.
func (w *writer) copySnapshot(ctx context.Context, g Group, s *Snapshot) (*copiedSnapshot, error) {
	if s.LogBase.ID.Index > s.Base.ID.Index {
		return nil, fmt.Errorf("the snapshot at entry %v needs the log after the later entry %v",
			s.Base.ID, s.LogBase.ID)
	}
	index := snapshotIndex{Base: baseOf(s.Base), LogBase: baseOf(s.LogBase)}
	point := checkpoint{
		From: s.Base.LogTime, Taken: w.started.UnixNano(),
		Index: s.Base.ID.Index, LogIndex: s.LogBase.ID.Index, Revision: s.Revision,
	}
	w.meter.Group = g.Name
	err := packChunks(s.Chunks, w.partBytes, func(pack []byte) error {
		f, err := w.write(ctx, "snapshot", pack)
		if err == nil {
			index.Chunks, point.Bytes = append(index.Chunks, f), point.Bytes+f.Size
		}
		return err
	})
	if err == nil {
		point.File, err = w.writeIndex(ctx, index)
	}
	return &copiedSnapshot{group: g, point: point, end: index.Base.tip, writer: w, logTime: s.LogBase.LogTime}, err
}

// packChunks passes the content of each file to store: chunks, each after its length. A snapshot has
// at least one file, even if it has no chunks.
func packChunks(chunks statemachine.ChunkSource, fileBytes int, store func([]byte) error) error {
	var pack []byte
	for done, stored := chunks == nil, false; !done; {
		chunk, err := chunks.Next()
		done = err == io.EOF
		if err == nil {
			pack = appendToFile(binary.LittleEndian.AppendUint32(pack, uint32(len(chunk))), chunk, fileBytes)
		} else if !done {
			return fmt.Errorf("reading a snapshot: %w", err)
		}
		if len(pack) >= fileBytes || (done && (len(pack) > 0 || !stored)) {
			if err := store(pack); err != nil {
				return err
			}
			pack, stored = pack[:0], true
		}
	}
	return nil
}

func (t tip) describe() string {
	return fmt.Sprintf("entry %d of term %d (position %d, checksum %08x)", t.Index, t.Term, t.Position, t.Checksum)
}

// addCheckpoint adds a snapshot to a chain whose log has reached it.
func (c *chain) addCheckpoint(s *copiedSnapshot) error {
	point := s.point
	if c.End.Index < point.Index || (c.End.Index == point.Index && c.End != s.end) {
		return fmt.Errorf("%w: the snapshot ends at %s, and the log at %s",
			ErrOtherCluster, s.end.describe(), c.End.describe())
	}
	point.Oldest = point.Taken
	point.End = s.end.Position
	if s.group.Kind == Log {
		point.End = c.End.Position
	}
	if len(c.Checkpoints) > 0 {
		previous := &c.Checkpoints[len(c.Checkpoints)-1]
		if point.Index <= previous.Index { // a Log that was not trimmed, or another writer was faster
			previous.Taken, previous.End = point.Taken, max(previous.End, point.End)
			return nil
		}
		// Replicas may name different bases for one floor, and Prune may have kept only the later one.
		if point.LogIndex < c.start() {
			return nil
		}
		point.Oldest = min(point.Taken, max(c.oldest(), s.logTime))
		if s.group.Kind == Log {
			point.From = max(point.From, c.End.Time) // at earlier times, it had more entries
		}
	}
	c.Checkpoints, c.Until = append(c.Checkpoints, point), max(c.Until, point.From)
	return nil
}

// start returns the entry after which the chain's log is needed.
func (c *chain) start() raft.Index {
	start := c.Checkpoints[0].LogIndex
	for _, point := range c.Checkpoints {
		start = min(start, point.LogIndex)
	}
	return start
}
