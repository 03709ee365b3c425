package node

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The ages file of a log with KeepFor holds the ages of its entries as they were when it was
// written (docs/format.md, "Ages file"). The next process counts on from there. A file that is
// stale, damaged or missing only makes entries stay longer.
const (
	agesFileName = "AGES"
	agesMagic    = "LKVAGE\x00\x01"
	// The sizes in bytes of the magic with the directory's UUID and the group, and of a sample.
	agesHeaderSize, ageSampleSize = 32, 32

	// The file is written agesSavesPerPeriod times within KeepFor, and at least every
	// maxAgesSaveInterval. A crash loses the time since then.
	agesSavesPerPeriod  = 16
	maxAgesSaveInterval = 5 * time.Minute
)

// agesFile passes the content of the ages file from the owner to the provisioner, which writes it.
type agesFile struct {
	pending atomic.Pointer[[]byte]
	// failed: the last write failed. Provisioner.
	failed bool
}

// noteAge records the end of the log and the time if entries are removed by age, and has the
// provisioner save the ages when that is due. Owner.
func (r *replica) noteAge() {
	if r.opts.KeepFor == 0 || r.failed() {
		return
	}
	now, a := r.node.opts.Clock.Monotonic(), &r.trim.ages
	a.note(now, r.ledger.Tip(), r.opts.KeepFor)
	if now.Sub(a.savedAt) >= min(r.opts.KeepFor/agesSavesPerPeriod, maxAgesSaveInterval) && r.queueAges(now) {
		r.node.provisioner.work.add(r)
	}
}

// queueAges prepares the ages file for writeAges, and reports whether it needs to be written. It
// doesn't while the log is in its first segment, or once it shows that all entries are old enough.
// Owner, Close.
func (r *replica) queueAges(now raft.Monotonic) bool {
	a := &r.trim.ages
	if len(a.samples) == 0 {
		return false
	}
	newest := a.samples[len(a.samples)-1]
	if uint64(newest.end) < r.opts.SegmentSize || a.savedAt.Sub(newest.at) >= r.opts.KeepFor {
		return false
	}
	// Only the index and term of a durable entry can never name another entry after a crash.
	synced := raft.Index(r.synced.Load())
	durable := slices.DeleteFunc(slices.Clone(a.samples), func(s ageSample) bool { return s.last.Index > synced })
	data := appendAges(r.agesHeader(), durable, now)
	r.trim.file.pending.Store(&data)
	a.savedAt = now
	return true
}

// writeAges writes the ages file if queueAges has prepared one. Provisioner, Close.
func (r *replica) writeAges() {
	f := &r.trim.file
	data := f.pending.Swap(nil)
	if data == nil {
		return
	}
	name := r.agesPath()
	err := fs.WriteFileAtomic(r.node.opts.FS, path.Dir(name), name, *data)
	if err != nil && !f.failed {
		r.log.Warn("could not save the ages of the log's entries; after a restart they may be kept longer", "err", err)
	}
	f.failed = err != nil
}

// loadAges continues with the saved ages of the entries that the log still holds. All other entries
// count as new.
func (r *replica) loadAges() {
	if r.opts.KeepFor == 0 {
		return
	}
	now := r.node.opts.Clock.Monotonic()
	var samples []ageSample
	data, err := fs.ReadFile(r.node.opts.FS, r.agesPath())
	if err == nil {
		samples, err = decodeAges(data, r.agesHeader(), now)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("could not read the ages of the log's entries; they count as new", "file", r.agesPath(), "err", err)
	}
	// Two logs with the same entry are the same up to it, so a sample holds if its entry is there.
	samples = slices.DeleteFunc(samples, func(s ageSample) bool {
		term, err := r.ledger.TermAt(s.last.Index)
		return err != nil || term != s.last.Term
	})
	r.trim.ages = ages{samples: samples, savedAt: now}
	r.trim.ages.note(now, r.ledger.Tip(), r.opts.KeepFor)
}

func (r *replica) agesPath() string {
	return path.Join(r.node.groupDir(r.opts.ID), agesFileName)
}

func (r *replica) agesHeader() []byte {
	return binary.LittleEndian.AppendUint64(append([]byte(agesMagic), r.node.directory[:]...), uint64(r.opts.ID))
}

// appendAges appends the samples, with their ages at now, and the checksum to a header.
func appendAges(b []byte, samples []ageSample, now raft.Monotonic) []byte {
	le := binary.LittleEndian
	for _, s := range samples {
		for _, field := range [...]uint64{uint64(now.Sub(s.at)), uint64(s.last.Index), uint64(s.last.Term), uint64(s.end)} {
			b = le.AppendUint64(b, field)
		}
	}
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeAges is the reverse of appendAges. The samples have their saved ages at now.
func decodeAges(data, header []byte, now raft.Monotonic) ([]ageSample, error) {
	le, end := binary.LittleEndian, len(data)-crc32.Size
	if end < agesHeaderSize || (end-agesHeaderSize)%ageSampleSize != 0 ||
		le.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) {
		return nil, errors.New("the file is damaged")
	}
	if !slices.Equal(data[:agesHeaderSize], header) {
		return nil, errors.New("the file belongs to another replica or has an unknown version")
	}
	var samples []ageSample
	for b := range slices.Chunk(data[agesHeaderSize:end], ageSampleSize) {
		age := min(le.Uint64(b), math.MaxInt64/2) // leaves room to count on
		samples = append(samples, ageSample{
			at:   now.Add(-time.Duration(age)),
			last: raft.EntryID{Index: raft.Index(le.Uint64(b[8:])), Term: raft.Term(le.Uint64(b[16:]))},
			end:  raft.Position(le.Uint64(b[24:])),
		})
	}
	return samples, nil
}
