package node

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Moves (retention_move.go) need an entry format that no request asks for, and raising it ends downgrades.
// A group that needs moves therefore waits until all members have supported them for downgradePeriod, or
// until its log is about to fill a disk. Every replica checks both, because only it can measure its disk.

const (
	// downgradePeriod is measured by the monotonic clock, so that a wrong time of day can't shorten it.
	downgradePeriod = 7 * 24 * time.Hour
	// After a stop of more than maxUnobserved, the period starts again: older releases may have run meanwhile.
	maxUnobserved = time.Hour
	// upgradedSaveInterval is the most that a crash adds to the period.
	upgradedSaveInterval = 5 * time.Minute

	// See docs/internals/format/directory.md, "Upgraded file".
	upgradedFileName = "UPGRADED"
	upgradedMagic    = "LKVUPG\x00\x01"
)

// formatWait raises a group's entry format for moves once that is allowed. Owner.
type formatWait struct {
	d *driver
	// upgradedFor is how long this replica has seen all members support moveFormat, as of countedAt.
	upgradedFor        time.Duration
	countedAt, savedAt raft.Monotonic
	// asked is the last request to raise the format, or nil. notBefore is when the next may follow.
	asked     *Pending
	notBefore raft.Monotonic
}

// awaitsMoveFormat reports whether the group's format lets it retain entries but not move them, although
// this node could. Any goroutine.
func (r *replica) awaitsMoveFormat() bool {
	return r.lacksMoves(r.committedFormat()) && r.mover() != nil
}

func (r *replica) lacksMoves(format uint32) bool {
	return datadir.RetainFormat <= format && format < moveFormat && moveFormat <= r.node.opts.Format
}

// check raises the format if moves are needed and the period is over. Until then it has the disk measured.
func (w *formatWait) check() {
	r := w.d.r
	if r.failed() || !r.awaitsMoveFormat() {
		w.countedAt = r.node.opts.Clock.Monotonic()
		return
	}
	w.count()
	rt := &w.d.retention
	source := r.mover()
	switch {
	case source == nil, raft.Index(r.progress.floor.load()) >= rt.moves.allowedFloor(source, rt.limit(diskUse{})):
		// Nothing has to be moved.
	case w.upgradedFor >= downgradePeriod:
		w.raise("all members have supported it for seven days")
	case !r.space.roomWanted.Swap(true):
		r.node.provisioner.work.add(r)
	}
}

// count adds the time since its last call to the period, and has the result saved when that is due.
func (w *formatWait) count() {
	r := w.d.r
	now := r.node.opts.Clock.Monotonic()
	before := w.upgradedFor
	laggards := w.d.format.laggards(moveFormat)
	if len(laggards) == 0 {
		w.upgradedFor += now.Sub(w.countedAt)
	}
	for _, l := range laggards {
		if l.Knows > 0 { // It runs an older release. A member that is down only pauses the period.
			w.upgradedFor = 0
		}
	}
	w.countedAt = now
	r.status.upgradedFor.Store(int64(w.upgradedFor))
	if w.upgradedFor < before || now.Sub(w.savedAt) >= upgradedSaveInterval {
		w.queueFile()
		r.node.provisioner.work.add(r)
	}
}

// raise asks the leader, which may be this replica, for the format. If that fails, a later check asks again.
func (w *formatWait) raise(reason string) {
	r := w.d.r
	now := r.node.opts.Clock.Monotonic()
	if now < w.notBefore || r.failed() || !r.awaitsMoveFormat() || len(w.d.format.laggards(moveFormat)) > 0 {
		return
	}
	w.notBefore = now.Add(failurePause)
	if w.asked == nil {
		r.log.Warn("old messages keep the log from being trimmed; raising the entry format to move them",
			"format", moveFormat, "because", reason)
	} else if _, known, _ := w.asked.Poll(); !known {
		return
	}
	if w.d.leads() {
		w.asked = r.submitFormat(moveFormat, nil)
		return
	}
	w.asked = r.node.newFormatProposal(moveFormat)
	if err := r.calls.send(r, r.roles.load().Leader, w.asked); err != nil {
		w.asked.complete(Proposed{}, err)
	}
}

// measureRoom has the owner raise the format if the log is about to fill the disk. On a disk of unknown
// size, that is when space runs out.
func (p *provisionState) measureRoom() {
	r := p.r
	source := r.mover()
	if source == nil {
		return
	}
	base := p.ledger.Base().Position // first: it may pass an end that was read earlier
	logBytes := uint64(max(p.ledger.End(), base) - base)
	// No log is freed before the copies and the next snapshot are written.
	needed := source.Allowance() + r.snapshots.newest().bytes + p.ledger.SegmentSize()
	space, err := p.ledger.DiskSpace()
	if r.space.lacking.Load() || (err == nil && aboutToFill(space, logBytes, needed)) {
		r.runOnOwner(func(d *driver) { d.formatWait.raise("the disk would otherwise fill") })
	}
}

// aboutToFill reports whether the free space beyond the needed bytes is less than both a fifth of the disk
// and the log. The second condition spares a small log on a large disk that is mostly used by others.
func aboutToFill(space ledger.DiskSpace, logBytes, needed uint64) bool {
	return space.Total > 0 && space.Free < needed+min(space.Total/5, logBytes)
}

// queueFile prepares the upgraded file for the provisioner. Owner, Close.
func (w *formatWait) queueFile() {
	r := w.d.r
	data := encodeUpgraded(w.upgradedFor, r.node.opts.Clock.Wall())
	r.provision.upgraded.pending.Store(&data)
	w.savedAt = w.countedAt
}

// load continues the period of the last process, so that frequent deployments don't prolong it forever.
func (w *formatWait) load() {
	r := w.d.r
	if !r.lacksMoves(r.ledger.Format()) {
		return
	}
	file := &r.provision.upgraded
	data, err := fs.ReadFile(file.fs, file.path)
	if err == nil {
		w.upgradedFor, err = decodeUpgraded(data, r.node.opts.Clock.Wall())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("could not read the time since the upgrade; it counts from now", "file", file.path, "err", err)
	}
	r.status.upgradedFor.Store(int64(w.upgradedFor))
}

func encodeUpgraded(upgradedFor time.Duration, wall int64) []byte {
	le := binary.LittleEndian
	b := le.AppendUint64([]byte(upgradedMagic), uint64(upgradedFor))
	b = le.AppendUint64(b, uint64(wall))
	b = le.AppendUint32(b, moveFormat)
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeUpgraded returns the part of the period that still counts at the given time of day.
func decodeUpgraded(data []byte, wall int64) (time.Duration, error) {
	var padded [24]byte
	copy(padded[:], data)
	upgradedFor := time.Duration(binary.LittleEndian.Uint64(padded[8:]))
	savedAt := int64(binary.LittleEndian.Uint64(padded[16:]))
	if !bytes.Equal(data, encodeUpgraded(upgradedFor, savedAt)) {
		return 0, errors.New("the file is damaged or has an unknown version")
	}
	if time.Duration(wall-savedAt).Abs() > maxUnobserved {
		return 0, nil
	}
	return upgradedFor, nil
}
