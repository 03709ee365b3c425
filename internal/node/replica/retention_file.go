package replica

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"math"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The ages file of a log with KeepFor holds the ages of its entries as they were when it was
// written (docs/internals/format/directory.md, "Ages file"). The next process counts on from there. A file that is
// stale, damaged or missing only makes entries stay longer.
const (
	agesFileName = "AGES"
	agesMagic    = "LKVAGE\x00\x01"
	// The sizes in bytes of the magic with the directory's UUID and the group, and of a sample.
	agesHeaderSize, ageSampleSize = 32, 32
	// maxAge bounds a decoded age in nanoseconds, and leaves headroom for it to grow.
	maxAge = math.MaxInt64 / 2

	// The file is written agesSavesPerPeriod times within KeepFor, and at least every
	// maxAgesSaveInterval. A crash loses the time since then.
	agesSavesPerPeriod  = 16
	maxAgesSaveInterval = 5 * time.Minute

	// dataSearchStep is how many bytes the search for a data entry goes back at a time.
	dataSearchStep = 64 << 10
)

// agesFile passes the content of the ages file from the Raft loop to the provisioner,
// which writes it.
type agesFile struct {
	fs   fs.FS
	path string
	log  *slog.Logger

	pending atomic.Pointer[[]byte]
	// failed: the last write failed. Provisioner.
	failed bool
}

// ageTracker keeps the ages of a log's entries up to date, and schedules saving them. Raft loop.
type ageTracker struct {
	ages
	ageSharing
	r      *Replica
	ledger *ledger.Ledger
	opts   *config.GroupOptions
	clock  model.Clock
	file   *agesFile
}

// update records the end of the log and the time if entries are removed by age, and has the
// provisioner save the ages when that is due.
func (t *ageTracker) update() {
	t.adopt()
	if t.opts.KeepFor == 0 || t.r.Failed() {
		return
	}
	now := t.clock.Monotonic()
	t.note(now, t.ledger.Tip(), t.opts.KeepFor)
	if now.Sub(t.savedAt) >= min(t.opts.KeepFor/agesSavesPerPeriod, maxAgesSaveInterval) && t.queue(now) {
		t.r.Node.provisioner.work.Add(t.r)
	}
}

// queue prepares the ages file for the provisioner, and reports whether it needs to be written. It
// doesn't while nothing could be removed, or once it shows that all entries are old enough.
// Raft loop, Close.
func (t *ageTracker) queue(now raft.Monotonic) bool {
	if len(t.samples) == 0 {
		return false
	}
	newest := t.samples[len(t.samples)-1]
	expiring := t.opts.ExpiresExactly() && uint64(newest.data) >= max(t.r.progress.trimmedTo.Load(), 1)
	removable := expiring || uint64(newest.end) >= t.opts.SegmentSize
	if !removable || t.savedAt.Sub(newest.at) >= t.opts.KeepFor {
		return false
	}
	data := appendAges(t.header(), t.durable(), now)
	t.file.pending.Store(&data)
	t.savedAt = now
	return true
}

// durable returns a copy of the samples of durable entries. Only their index and term are certain to name the same
// entry after a crash.
func (t *ageTracker) durable() []ageSample {
	synced := raft.Index(t.r.progress.synced.Load())
	return slices.DeleteFunc(slices.Clone(t.samples), func(s ageSample) bool { return s.last.Index > synced })
}

// holds reports whether a sample is true of this log. Two logs with the same entry are the same up to it.
func (t *ageTracker) holds(s ageSample) bool {
	term, err := t.ledger.TermAt(s.last.Index)
	return err == nil && term == s.last.Term
}

// write writes the file if the Raft loop has prepared one. Provisioner, Close.
func (f *agesFile) write() {
	data := f.pending.Swap(nil)
	if data == nil {
		return
	}
	err := fs.WriteFileAtomic(f.fs, path.Dir(f.path), f.path, *data)
	if err != nil && !f.failed {
		f.log.Warn("could not save the time that has passed; after a restart the log's entries may be kept longer",
			"file", f.path, "err", err)
	}
	f.failed = err != nil
}

// load continues with the saved ages of the entries that the log still holds. All other entries
// count as new.
func (t *ageTracker) load() {
	if t.opts.KeepFor == 0 {
		t.lastData = t.lastDataInLog() // KeepFor may be set later.
		return
	}
	now := t.clock.Monotonic()
	var samples []ageSample
	data, err := fs.ReadFile(t.file.fs, t.file.path)
	if err == nil {
		samples, err = decodeAges(data, t.header(), now)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.r.Log.Warn("could not read the ages of the log's entries; they count as new", "file", t.file.path, "err", err)
	}
	samples = slices.DeleteFunc(samples, func(s ageSample) bool { return !t.holds(s) })
	t.ages = ages{samples: samples, savedAt: now}
	t.note(now, t.ledger.Tip(), t.opts.KeepFor)
	t.findData()
}

// findData sets the data entries of the samples from the log. REQUIRES: the last sample is the log's end.
func (t *ageTracker) findData() {
	searched := t.ledger.BaseID().Index
	reader := t.ledger.Reader(searched + 1) // Samples that are close together share its disk reads.
	defer reader.Close()
	for i := range t.samples {
		s := &t.samples[i]
		t.lastData = max(t.lastData, t.lastDataAfter(reader, searched, s.last.Index, s.end))
		s.data = t.lastData
		searched = s.last.Index
	}
}

// followTruncation forgets the entries that the log has lost.
func (t *ageTracker) followTruncation() {
	tip := t.ledger.Tip()
	if t.lastData > tip.ID.Index {
		// An expiry that went beyond the last data entry would look like a gap to a reader that has seen all data.
		t.lastData = t.lastDataInLog()
	}
	t.truncate(tip)
}

// lastDataInLog returns the log's last data entry, or 0. It may read the disk.
func (t *ageTracker) lastDataInLog() raft.Index {
	base, tip := t.ledger.BaseID().Index, t.ledger.Tip()
	reader := t.ledger.Reader(base + 1)
	defer reader.Close()
	return t.lastDataAfter(reader, base, tip.ID.Index, tip.End)
}

// lastDataAfter returns the last data entry after one index and up to last, which ends at end, or 0. It may read the
// disk. An entry that can't be read counts as data, so that it still expires.
func (t *ageTracker) lastDataAfter(reader *ledger.Reader, after, last raft.Index, end raft.Position) raft.Index {
	if t.opts.Factory != nil {
		return 0 // Only the entries of plain logs expire.
	}
	// Each step back costs a disk read, and an idle log ends with the entries of many elections and changes of
	// members. So the search goes back by whole ranges, and reads each range forward.
	var found raft.Index
	for found == 0 && last > after {
		end -= min(end, dataSearchStep)
		from := min(max(t.ledger.IndexAt(end), after+1), last)
		for index := from; index <= last; index++ {
			reader.Seek(index)
			record, err := reader.Next(index)
			if err != nil || record.Kind == raft.KindData {
				found = index
			}
		}
		last = from - 1
	}
	return found
}

func (t *ageTracker) header() []byte { return agesHeader(t.r.Node.Directory(), t.opts.ID) }

func agesHeader(directory model.UUID, group raft.GroupID) []byte {
	return binary.LittleEndian.AppendUint64(append([]byte(agesMagic), directory[:]...), uint64(group))
}

// appendAges appends the samples, with their ages at now, and the checksum to a header.
func appendAges(b []byte, samples []ageSample, now raft.Monotonic) []byte {
	le := binary.LittleEndian
	for _, s := range samples {
		fields := [...]uint64{uint64(now.Sub(s.at)), uint64(s.last.Index), uint64(s.last.Term), uint64(s.end)}
		for _, field := range fields {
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
		age := min(le.Uint64(b), maxAge)
		samples = append(samples, ageSample{
			at:   now.Add(-time.Duration(age)),
			last: raft.EntryID{Index: raft.Index(le.Uint64(b[8:])), Term: raft.Term(le.Uint64(b[16:]))},
			end:  raft.Position(le.Uint64(b[24:])),
		})
	}
	return samples, nil
}
