package runs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/byteread"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	runsMagic = "LKVRUN\x00\x01"
	// maxRuns bounds a node's own runs in the file, and maxPeerMarks the marks of its peers. The oldest
	// are dropped.
	maxRuns      = 64
	maxPeerMarks = 1024
	// runsSkipped is how far a rollback advances the run number: past the runs that were lost, whose
	// marks then count as too old to check.
	runsSkipped = 1024
)

// runMark is a point in the history of a directory. It is announced only once it is durable, so a
// directory that has not reached a mark that a peer remembers was reset to an older copy.
type runMark struct {
	directory model.UUID
	// run counts the starts, from 1. process tells apart two starts from the same copy.
	run, process uint64
	// step rises while the run writes to its logs.
	step uint64
}

func (m runMark) before(other runMark) bool {
	return m.run < other.run || (m.run == other.run && m.step < other.step)
}

func (m runMark) encode() (b transport.Mark) {
	le := binary.LittleEndian
	le.AppendUint64(le.AppendUint64(le.AppendUint64(append(b[:0], m.directory[:]...), m.run), m.process), m.step)
	return b
}

func decodeRunMark(b transport.Mark) runMark {
	le := binary.LittleEndian
	return runMark{
		directory: model.UUID(b[:16]), run: le.Uint64(b[16:]), process: le.Uint64(b[24:]), step: le.Uint64(b[32:]),
	}
}

// runsFile is the content of the runs file (docs/internals/format/directory.md, "Runs file").
type runsFile struct {
	// own has the last mark of each recent run, oldest first.
	own []runMark
	// peers has the latest mark of each peer, least recently updated first.
	peers []runMark
	// pending are the groups that have yet to record that their votes are lost.
	pending []raft.GroupID
	// generation rises with each save. It is 0 in the file of an older release.
	generation uint64
}

// latest returns the directory's current mark, or the zero mark.
func (f *runsFile) latest() runMark {
	if len(f.own) == 0 {
		return runMark{}
	}
	return f.own[len(f.own)-1]
}

// hasReached reports whether a mark of this directory is in its history, or too old to tell.
func (f *runsFile) hasReached(m runMark) bool {
	if len(f.own) > 0 && m.run < f.own[0].run {
		return true
	}
	return slices.ContainsFunc(f.own, func(own runMark) bool {
		return own.run == m.run && own.process == m.process && own.step >= m.step
	})
}

// peerMark returns the latest mark of another directory, or the zero mark.
func (f *runsFile) peerMark(directory model.UUID) runMark {
	for _, m := range f.peers {
		if m.directory == directory {
			return m
		}
	}
	return runMark{}
}

// appendRecent appends a mark, and keeps at most limit of them.
func appendRecent(marks []runMark, m runMark, limit int) []runMark {
	return append(slices.Delete(marks, 0, max(0, len(marks)+1-limit)), m)
}

func (f *runsFile) encode() []byte {
	le, b := binary.LittleEndian, []byte(runsMagic)
	for _, marks := range [][]runMark{f.own, f.peers} {
		b = le.AppendUint32(b, uint32(len(marks)))
		for _, m := range marks {
			raw := m.encode()
			b = append(b, raw[:]...)
		}
	}
	b = le.AppendUint32(b, uint32(len(f.pending)))
	for _, id := range f.pending {
		b = le.AppendUint64(b, uint64(id))
	}
	b = le.AppendUint64(b, f.generation)
	return le.AppendUint32(b, crc32.Checksum(b, runsCRC))
}

var runsCRC = crc32.MakeTable(crc32.Castagnoli)

func decodeRunsFile(b []byte) (f runsFile, err error) {
	if len(b) < len(runsMagic)+4 || string(b[:len(runsMagic)]) != runsMagic {
		return f, fmt.Errorf("expected the magic %q and a checksum", runsMagic)
	}
	body, sum := b[:len(b)-4], binary.LittleEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, runsCRC) != sum {
		return f, errors.New("the checksum does not match")
	}
	r := byteread.Reader{Rest: body[len(runsMagic):]}
	for _, marks := range []*[]runMark{&f.own, &f.peers} {
		for n := r.Uint32(); n > 0 && r.Err == nil; n-- {
			*marks = append(*marks, decodeRunMark(transport.Mark(r.Fixed(len(transport.Mark{})))))
		}
	}
	for n := r.Uint32(); n > 0 && r.Err == nil; n-- {
		f.pending = append(f.pending, raft.GroupID(r.Uint64()))
	}
	if len(r.Rest) > 0 {
		f.generation = r.Uint64()
	}
	if r.Err != nil {
		return runsFile{}, r.Err
	}
	return f, nil
}
