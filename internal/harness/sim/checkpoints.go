package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The simulated engines have no files to link. Their checkpoint is one file on the host's disk, which
// is damaged whenever the engine is: the applied index (8), each chunk after its length (4), and a CRC.
const (
	checkpointFile   = "/state"
	checkpointFormat = 8
)

// PrefersCheckpoint implements statemachine.Checkpointer.
func (f recordedFactory) PrefersCheckpoint(statemachine.Machine) bool {
	return f.all.world.Plan.Checkpoints
}

// Checkpoint stores the state that the machine has now, which may be later than when the node decided. If
// the engine holds commits back, it stores an older one.
func (f recordedFactory) Checkpoint(m statemachine.Machine, dir string) (statemachine.Index, uint64, error) {
	l := f.all.world.hosts[f.server]
	if l.corruption.engine {
		return 0, 0, errEngineDamaged
	}
	machine := m.(*recordedMachine)
	imageOf := machine.Machine.Image
	if l.world.Plan.holdsCommits() {
		imageOf = machine.laggingImage
	}
	source, err := imageOf()
	if err != nil {
		return 0, 0, err
	}
	applied := source.Applied()
	data := binary.LittleEndian.AppendUint64(nil, uint64(applied))
	chunk, err := source.Next()
	for ; err == nil; chunk, err = source.Next() {
		data = binary.LittleEndian.AppendUint32(data, uint32(len(chunk)))
		data = append(data, chunk...)
	}
	closeErr := source.Close()
	if err != io.EOF || closeErr != nil {
		return 0, 0, errors.Join(err, closeErr)
	}
	data = binary.LittleEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
	l.world.coverage.add(checkpointMade)
	l.world.maybeCutPowerSoon(l)
	return applied, uint64(len(data)), fs.WriteFileAtomic(l.disk, dir, dir+checkpointFile, data)
}

// OpenCheckpoint implements statemachine.Checkpointer.
func (f recordedFactory) OpenCheckpoint(dir string) (statemachine.Image, error) {
	data, err := fs.ReadFile(f.all.world.hosts[f.server].disk, dir+checkpointFile)
	if err != nil {
		return nil, err
	}
	end := len(data) - 4
	if end < 8 || crc32.ChecksumIEEE(data[:end]) != binary.LittleEndian.Uint32(data[end:]) {
		return nil, errEngineDamaged
	}
	return &checkpointImage{f.all.world, raft.Index(binary.LittleEndian.Uint64(data)), data[8:end]}, nil
}

// ScrubCheckpoint has nothing to add to OpenCheckpoint, with which a pass begins.
func (recordedFactory) ScrubCheckpoint(string) func() (int, error) {
	return func() (int, error) { return 0, nil }
}

type checkpointImage struct {
	world   *World
	applied raft.Index
	rest    []byte
}

func (c *checkpointImage) Applied() raft.Index { return c.applied }
func (c *checkpointImage) Close() error        { return nil }

func (c *checkpointImage) Next() ([]byte, error) {
	if len(c.rest) == 0 {
		c.world.coverage.add(checkpointRestored)
		return nil, io.EOF
	}
	end := 4 + binary.LittleEndian.Uint32(c.rest)
	chunk := c.rest[4:end]
	c.rest = c.rest[end:]
	return chunk, nil
}

// snapshotPaths returns the paths in the host's snapshot directory that have a suffix, oldest first.
func (l *host) snapshotPaths(suffix string) (paths []string) {
	dir := groupDir(kvAt) + "/images"
	names, _ := l.disk.List(dir) // Without it there are none.
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			paths = append(paths, dir+"/"+name)
		}
	}
	return paths
}

// snapshotPathFrom returns a lower bound for the paths of the snapshots that include an entry.
func snapshotPathFrom(index raft.Index) string {
	return fmt.Sprintf("%s/images/%016x", groupDir(kvAt), uint64(index))
}

// damageCheckpoints flips a bit in each of the host's checkpoints.
func (l *host) damageCheckpoints(r *rand.Rand) {
	for _, dir := range l.snapshotPaths(".ckpt") {
		l.damageSnapshot(dir+checkpointFile, r)
	}
}

// damageSnapshot flips a bit in a file that the host then has to replace.
func (l *host) damageSnapshot(name string, r *rand.Rand) {
	size, _ := l.disk.Stat(name)
	if !l.flip(name, 0, size, r) {
		return
	}
	if l.corruption.snapshots == nil {
		l.corruption.snapshots = map[string]string{}
	}
	content, _ := fs.ReadFile(l.disk, name)
	l.corruption.snapshots[name] = string(content)
}

// checkCheckpoints requires that no host at rest has a checkpoint that an older release could meet, and
// that the only voter has a full snapshot from which its log continues.
func (w *World) checkCheckpoints(hosts []*host) error {
	for _, l := range hosts {
		checkpoint, full := l.snapshotKinds()
		if !checkpoint {
			continue
		}
		g := l.groups[kvAt]
		if format := g.Ledger().FormatAt(g.Applied()); format < checkpointFormat {
			return fmt.Errorf("%s has a checkpoint in entry format %d", l.id, format)
		}
		alone := !slices.ContainsFunc(g.Members().Configuration.Members,
			func(m raft.Member) bool { return m.Voter && m.ID != l.node.ID() })
		if alone && !full {
			return fmt.Errorf("%s is the only voter, and has no full snapshot that its log continues", l.id)
		}
	}
	return nil
}

// snapshotKinds reports whether the store has a checkpoint, and a full snapshot from which its log continues.
func (l *host) snapshotKinds() (checkpoint, full bool) {
	base := snapshotPathFrom(l.groups[kvAt].Ledger().BaseID().Index)
	l.disk.Peek(func() {
		checkpoint = len(l.snapshotPaths(".ckpt")) > 0
		full = slices.ContainsFunc(l.snapshotPaths(".img"), func(path string) bool { return path >= base })
	})
	return checkpoint, full
}

// checkLastVoter requires that a leader does not depend on a checkpoint when it makes itself the store's
// only voter, unless the operator has forced that.
func (w *World) checkLastVoter(leader *host, from, to *raft.Configuration) {
	if len(from.Voters()) == 1 || !slices.Equal(to.Voters(), []raft.NodeID{leader.node.ID()}) {
		return
	}
	forced := slices.ContainsFunc(w.memberRequests, func(x *memberRequest) bool {
		return x.waits() && x.of == leader && x.at == kvAt && x.force
	})
	trimmed := leader.groups[kvAt].Ledger().BaseID().Index > 0
	if checkpoint, full := leader.snapshotKinds(); checkpoint && !full && trimmed && !forced {
		w.violate(fmt.Errorf("%s proposes to be the only voter, and has no full snapshot that its log continues", leader.id))
	}
}
