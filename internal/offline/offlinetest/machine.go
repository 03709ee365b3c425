package offlinetest

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// CheckpointFile is the file in a checkpoint's directory that holds the state.
const CheckpointFile = "state"

// Lists is a factory of machines that keep the bodies of their entries in memory. A body has no line break.
type Lists struct {
	// FS holds the checkpoints. Without it, the machines make full snapshots.
	FS fs.FS
}

// Open returns an empty machine.
func (Lists) Open(statemachine.Place) (statemachine.Machine, error) { return &list{}, nil }

// Drop does nothing, as no machine is stored.
func (Lists) Drop(statemachine.Place) error { return nil }

// Epochs returns none, as no machine is stored.
func (Lists) Epochs(uint64, string) ([]uint64, error) { return nil, nil }

// PrefersCheckpoint implements statemachine.Checkpointer.
func (f Lists) PrefersCheckpoint(statemachine.Machine) bool { return f.FS != nil }

// Checkpoint stores the machine's encoding, followed by its CRC.
func (f Lists) Checkpoint(m statemachine.Machine, dir string) (statemachine.Index, uint64, error) {
	data := m.(*list).encode()
	data = binary.LittleEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
	return appliedIn(data), uint64(len(data)), fs.WriteFileAtomic(f.FS, dir, path.Join(dir, CheckpointFile), data)
}

// OpenCheckpoint implements statemachine.Checkpointer.
func (f Lists) OpenCheckpoint(dir string) (statemachine.Image, error) {
	data, err := fs.ReadFile(f.FS, path.Join(dir, CheckpointFile))
	if err != nil {
		return nil, err
	}
	end := len(data) - crc32.Size
	if end < 0 || crc32.ChecksumIEEE(data[:end]) != binary.LittleEndian.Uint32(data[end:]) {
		return nil, errors.New("the checkpoint does not match its checksum")
	}
	return newImage(data[:end]), nil
}

// ScrubCheckpoint has nothing to add to OpenCheckpoint.
func (Lists) ScrubCheckpoint(string) func() (int, error) {
	return func() (int, error) { return 0, nil }
}

// Bodies returns what a machine of Lists has applied.
func Bodies(m statemachine.Machine) []string {
	l := m.(*list)
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.bodies)
}

// Snapshot returns the snapshot of a machine of Lists that has applied these bodies.
func Snapshot(applied statemachine.Index, bodies []string) *Chunks {
	return &Chunks{(&list{applied: applied, bodies: bodies}).encode()}
}

type list struct {
	mu      sync.Mutex
	bodies  []string
	applied statemachine.Index
}

func (l *list) Apply(entries []statemachine.Entry, applied statemachine.Index, _ []statemachine.Result) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		l.bodies = append(l.bodies, string(e.Body))
	}
	l.applied = applied
	return nil
}

func (l *list) Applied() statemachine.Index {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.applied
}

func (l *list) Durable() statemachine.Index        { return 0 }
func (l *list) Flush() error                       { return nil }
func (l *list) Close() error                       { return nil }
func (l *list) Image() (statemachine.Image, error) { return newImage(l.encode()), nil }

// encode returns the applied index (8 bytes), and each body on a line.
func (l *list) encode() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	data := binary.LittleEndian.AppendUint64(nil, uint64(l.applied))
	for _, body := range l.bodies {
		data = append(append(data, body...), '\n')
	}
	return data
}

func appliedIn(data []byte) statemachine.Index {
	return statemachine.Index(binary.LittleEndian.Uint64(data))
}

func (l *list) Restore(chunks statemachine.ChunkSource) error {
	var data []byte
	chunk, err := chunks.Next()
	for ; err == nil; chunk, err = chunks.Next() {
		data = append(data, chunk...)
	}
	if err != io.EOF {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applied = appliedIn(data)
	for line := range strings.Lines(string(data[8:])) {
		l.bodies = append(l.bodies, strings.TrimSuffix(line, "\n"))
	}
	return nil
}

type image struct {
	Chunks
	applied statemachine.Index
}

func newImage(data []byte) *image { return &image{Chunks{data}, appliedIn(data)} }

func (i *image) Applied() statemachine.Index { return i.applied }
func (i *image) Close() error                { return nil }
