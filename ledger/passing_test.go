package ledger

import (
	"errors"
	"fmt"
	"io"
	"math"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/raft"
)

// notFlushes are the operations of a disk but for the flushes of data: what they fail with says
// nothing of what was written before.
var notFlushes = []disk.OpKind{disk.OpOpen, disk.OpRead, disk.OpStat, disk.OpList, disk.OpWrite, disk.OpZero, disk.OpTruncate, disk.OpCreate, disk.OpRename,
	disk.OpRemove, disk.OpMkdir, disk.OpSyncDir}

// patient repeats what fails for now, as a node does. Nothing is damaged, and nothing is latched.
func patient(t *testing.T, what string, do func() error) {
	t.Helper()
	err := do()
	for n := 0; errors.Is(err, ErrNoSpace); n++ {
		require.Less(t, n, 20, "%s does not go on: %v", what, err)
		require.False(t, errors.As(err, new(*CorruptionError)), "%s: %v", what, err)
		err = do()
	}
	require.NoError(t, err, what)
}

// everything does all that a ledger does, over several segments. It goes to the disk for what it
// reads.
func everything(t *testing.T, d *disk.Disk) {
	o := testOptions(d)
	o.TailBytes = 1
	r := &rig{t: t, disk: d, opts: o, now: 1000}
	patient(t, "opening", func() (err error) { r.l, err = Open(o); return err })
	defer func() { require.NoError(t, r.l.Close()) }()
	provision := func() {
		for more := true; more; {
			patient(t, "preparing space", func() (err error) { more, err = r.l.Provision(); return tidied(err) })
		}
	}
	save := func(hs *raft.HardState) {
		w, _ := r.l.Cut(hs)
		patient(t, "writing", func() error { return r.l.Write(w) })
		patient(t, "flushing", func() error { _, err := r.l.Flush(); return err })
		patient(t, "settling", r.l.Idle)
		require.NoError(t, r.l.Shortage())
		require.Equal(t, r.l.Tip(), r.l.sync.durable)
	}
	for range 5 {
		r.append(1, 12, 3000)
		save(&raft.HardState{Term: 1, Vote: "n2"})
		provision()
	}
	patient(t, "reading", func() error { return checkLog(r.l) })
	replace := []Record{{ID: raft.EntryID{Index: 40, Term: 1}}, {ID: raft.EntryID{Index: 41, Term: 2}}}
	patient(t, "getting ready to truncate", func() error { return r.l.PrepareTruncate(replace) })
	require.NoError(t, r.l.Truncate(41))
	r.append(2, 30, 3000)
	save(&raft.HardState{Term: 2})
	patient(t, "trimming", func() error { _, _, err := r.l.Trim(30); return err })
	require.NotZero(t, r.l.Base().ID.Index)
	provision()
	s := r.l.Scrubber()
	for n := -1; n != 0; {
		patient(t, "scrubbing", func() (err error) { n, err = s.Next(); return err })
	}
	r.append(2, 30, 3000) // into the file that was trimmed
	save(nil)
	base := r.l.Base()
	base.ID, base.Position = raft.EntryID{Index: 500, Term: 3}, 1<<20
	var reset *Reset
	patient(t, "preparing a reset", func() (err error) { reset, err = r.l.PrepareReset(base); return err })
	patient(t, "resetting", func() error { return r.l.CommitReset(reset, 2) })
	provision()
	r.append(3, 20, 3000)
	save(&raft.HardState{Term: 3, Vote: "n1"})
	provision()
	r.append(3, 20, 3000) // into another file
	save(nil)
	patient(t, "reading", func() error { return checkLog(r.l) })
}

// tidied passes over what could not be tidied up: it has its turn later.
func tidied(err error) error {
	if err != nil && !errors.As(err, new(*FailedError)) && !errors.Is(err, ErrNoSpace) {
		return nil
	}
	return err
}

// TestWhatPassesEndsNothing: at each of its operations in turn the disk refuses for a moment, and
// each time for another reason. The ledger repeats what it was about, and what it has flushed
// survives a power cut.
func TestWhatPassesEndsNothing(t *testing.T) {
	t.Parallel()
	errnos := []syscall.Errno{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EAGAIN,
		syscall.EINTR, syscall.EDQUOT, syscall.ENOSPC, syscall.EACCES,
	}
	new := disk.New(1)
	require.NoError(t, Create(testOptions(new), testBoot))
	for at, met := 0, true; met; at += tier.Pick(5, 1) {
		d := new.Clone()
		errno := errnos[at%len(errnos)]
		met = false
		d.Inject(disk.Fault{Ops: notFlushes, Skip: at, Count: 1 + at%3, Err: hit{errno, &met}})
		t.Run(fmt.Sprint(at, errno), func(t *testing.T) {
			everything(t, d)
			o := testOptions(d.Crash(disk.Cut{Keep: disk.Nothing}))
			l, err := Open(o)
			require.NoError(t, err)
			require.NoError(t, checkLog(l))
			require.Equal(t, raft.EntryID{Index: 540, Term: 3}, l.Last())
			require.Equal(t, raft.HardState{Term: 3, Vote: "n1"}, l.Restart().State)
			require.NoError(t, l.Close())
		})
	}
}

// hit notes that a fault has struck.
type hit struct {
	syscall.Errno
	met *bool
}

func (h hit) Unwrap() error {
	*h.met = true
	return h.Errno
}

// TestDataIsRefusedWhileNoFileOpens: a segment file that was prepared can't be opened to be
// written. Data is refused with the cause, and is taken again by itself.
func TestDataIsRefusedWhileNoFileOpens(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 20, 3000)
	r.flush()
	r.provision()
	r.append(1, 5, 3000)
	remove := r.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpOpen, disk.OpCreate}, Err: syscall.EMFILE})
	w, _ := r.l.Cut(nil)
	err := r.l.Write(w)
	require.ErrorIs(t, err, ErrNoSpace)
	require.ErrorIs(t, err, syscall.EMFILE)
	require.NotContains(t, err.Error(), "disk is full")
	require.NotContains(t, err.Error(), "no space")
	require.ErrorContains(t, err, "can't open more files")
	require.Equal(t, err, r.l.Shortage())
	require.Zero(t, r.l.Room(100))
	e := r.entry(1, 100)
	_, err = r.l.Append(e, BodyChecksum(e.Body), 0)
	var refused *noSpaceError
	require.ErrorAs(t, err, &refused)
	require.ErrorIs(t, err, syscall.EMFILE)
	r.appendKind(1, raft.KindEmpty, nil)

	remove()
	require.NoError(t, r.l.Write(w))
	require.NoError(t, r.l.Shortage())
	require.Equal(t, uint64(math.MaxInt64), r.l.Room(100))
	r.append(1, 1, 100)
	r.flush()
	r.reopen()
	require.Equal(t, raft.Index(27), r.l.Last().Index)
}

// TestAFileThatDoesNotOpenIsNotDamaged: neither a reader nor a start nor an inspection takes it for
// damaged.
func TestAFileThatDoesNotOpenIsNotDamaged(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1, 60, 3000)
	r.provision()
	r.evict()
	r.l.files.closeAllIdle()
	remove := r.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpOpen}, Path: "*.seg", Err: syscall.ENFILE})
	reader := r.l.Reader(1)
	defer reader.Close()
	_, next := reader.Next(60)
	_, record := r.l.Record(30)
	_, at := r.l.ReadAt(3000, 10)
	_, base := r.l.BaseAt(20)
	_, _, _, records := r.l.Records(raft.EntryID{}, raft.EntryID{Index: 9, Term: 1}, 1<<20, nil)
	n, scrub := r.l.Scrubber().Next()
	require.Zero(t, n)
	_, open := Open(r.opts)
	_, inspect := Inspect(r.disk, r.opts.Dir)
	for i, err := range []error{next, record, at, base, records, scrub, open, inspect} {
		require.ErrorIs(t, err, ErrNoSpace, i)
		require.ErrorIs(t, err, syscall.ENFILE, i)
		require.False(t, errors.As(err, new(*CorruptionError)), "%d: %v", i, err)
	}
	remove()
	for range 60 {
		_, err := reader.Next(60)
		require.NoError(t, err)
	}
	_, err := reader.Next(60)
	require.Equal(t, io.EOF, err)
}

// TestAFlushWithoutSpaceLatches: a file system that runs out of space during a flush may have
// dropped the data. The ledger then does not wait for space, and the error says what to do.
func TestAFlushWithoutSpaceLatches(t *testing.T) {
	t.Parallel()
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, fs.ErrNoSpace} {
		r := newRig(t)
		r.append(1, 5, 1000)
		r.flush()
		r.append(1, 5, 1000)
		r.write(nil)
		r.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Count: 1, Err: cause, Evict: true})
		_, err := r.l.Flush()
		require.ErrorAs(t, err, new(*FailedError))
		require.NotErrorIs(t, err, ErrNoSpace)
		require.ErrorContains(t, err, "before it allocates space")
		require.ErrorContains(t, err, "restart the node")
		_, again := r.l.Flush()
		require.Equal(t, err, again)
		r.onto(r.disk.KillProcess())
		r.open()
		require.Equal(t, raft.Index(5), r.l.Last().Index)
		r.append(2, 5, 1000)
		r.flush()
		r.reopen()
		require.Equal(t, raft.EntryID{Index: 10, Term: 2}, r.l.Last())
	}
}
