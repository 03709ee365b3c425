package journal_test

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
)

// prepared returns a disk with two flushed files of one page each, both open on a journaling file
// system.
func prepared(t *testing.T) (*disk.Disk, *journal.FS, []fs.File) {
	d := disk.New(1)
	require.NoError(t, d.MkdirAll("dir"))
	j := open(t, d, false)
	var files []fs.File
	for _, name := range []string{"dir/a", "dir/b"} {
		f, err := j.Create(name)
		require.NoError(t, err)
		require.NoError(t, f.Zero(0, 4096))
		require.NoError(t, f.Datasync())
		files = append(files, f)
	}
	require.NoError(t, d.SyncDir("dir"))
	j.Gather(true)
	return d, j, files
}

// write writes a sector of the same byte to each file, and flushes them together.
func write(t *testing.T, j *journal.FS, files []fs.File, b byte) {
	t.Helper()
	for _, f := range files {
		_, err := f.WriteAt(sectorOf(b), 0)
		require.NoError(t, err)
	}
	require.NoError(t, j.Sync(files))
}

func sectorOf(b byte) []byte {
	s := make([]byte, disk.SectorSize)
	for i := range s {
		s[i] = b
	}
	return s
}

func first(t *testing.T, fsys fs.FS, name string) byte {
	t.Helper()
	b, err := fs.ReadFile(fsys, name)
	require.NoError(t, err)
	return b[0]
}

// TestOneFlushForAll: writes to several files cost one flush, are visible through View, and survive
// a power failure that removed them from the files.
func TestOneFlushForAll(t *testing.T) {
	d, j, files := prepared(t)
	flushed := 0
	d.Before = func(op disk.Op) error {
		if op.Kind == disk.OpDatasync {
			flushed++
		}
		return nil
	}
	write(t, j, files, 1)
	write(t, j, files, 2)
	require.Equal(t, 2, flushed)
	left := d.Crash(disk.Cut{Keep: disk.Nothing})
	require.Zero(t, first(t, left, "dir/a"))
	seen, err := journal.View(left, "dir", id)
	require.NoError(t, err)
	require.EqualValues(t, 2, first(t, seen, "dir/a"))
	require.Zero(t, first(t, left, "dir/a"), "nothing was changed")
	open(t, left, true)
	require.EqualValues(t, 2, first(t, left, "dir/a"))
	require.EqualValues(t, 2, first(t, left, "dir/b"))
}

// TestManyZeros: the written data may be zeros, more than fit in a record or in memory at startup.
func TestManyZeros(t *testing.T) {
	const size = 9 << 20
	d, j, files := prepared(t)
	for _, f := range files {
		require.NoError(t, f.Zero(0, size))
		require.NoError(t, f.Datasync())
		_, err := f.WriteAt(make([]byte, size), 0)
		require.NoError(t, err)
	}
	write(t, j, files, 1)
	open(t, d.Crash(disk.Cut{Keep: disk.Nothing}), true)

	for range 50 {
		for _, f := range files {
			_, err := f.WriteAt(append(sectorOf(2), make([]byte, 1<<20-disk.SectorSize)...), 0)
			require.NoError(t, err)
		}
		require.NoError(t, j.Sync(files))
	}
	writes, err := journal.Read(d.Crash(disk.Cut{Keep: disk.Nothing}), "dir", id)
	require.NoError(t, err)
	total := 0
	for _, w := range writes {
		total += len(w.Data)
	}
	require.Less(t, total, 33<<20, "it is about as much as the journal")
}

// TestDamage: a journal of which something durable is gone is refused, and the files are left
// alone. The last record can't be told from one that a power cut tore.
func TestDamage(t *testing.T) {
	const page = 4096
	refused := func(what string, damage func(d *disk.Disk) error) {
		d, j, files := prepared(t)
		for b := range byte(3) {
			write(t, j, files, b+1)
		}
		left := d.Crash(disk.Cut{Keep: disk.Nothing})
		require.NoError(t, damage(left), what)
		_, _, err := journal.Open(left, journal.Options{Dir: "dir", ID: id, Exists: true, Sequential: true})
		var corrupt *journal.CorruptionError
		require.ErrorAs(t, err, &corrupt, what)
		require.Equal(t, "dir/JOURNAL", corrupt.Path)
		require.Zero(t, first(t, left, "dir/a"), what)
	}
	refused("the first record", func(d *disk.Disk) error { return d.Flip("dir/JOURNAL", 9, 1) })
	refused("a header in the middle", func(d *disk.Disk) error { return d.Flip("dir/JOURNAL", page+25, 1) })
	refused("a body in the middle", func(d *disk.Disk) error { return d.Flip("dir/JOURNAL", 2*page+100, 1) })
	refused("the file", func(d *disk.Disk) error { return d.Remove("dir/JOURNAL") })
	refused("another directory's", func(d *disk.Disk) error {
		_, _, err := journal.Open(d, journal.Options{Dir: "dir", ID: journal.ID{9}, Sequential: true}) // makes one
		return err
	})
}

// TestFailedFlush: what a failed flush may have dropped is never called durable later.
func TestFailedFlush(t *testing.T) {
	d, j, files := prepared(t)
	write(t, j, files, 1)
	defer d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Path: "JOURNAL", Count: 1})()
	for _, f := range files {
		_, err := f.WriteAt(sectorOf(2), 0)
		require.NoError(t, err)
	}
	require.ErrorIs(t, j.Sync(files), disk.ErrIO)
	for _, f := range files {
		require.ErrorIs(t, f.Datasync(), disk.ErrIO, "the journal has what is older")
	}
	other, err := j.Create("dir/c")
	require.NoError(t, err)
	_, err = other.WriteAt(sectorOf(1), 0)
	require.NoError(t, err)
	require.NoError(t, other.Datasync(), "who is not in the journal goes on")
	require.ErrorIs(t, j.Close(), disk.ErrIO)
}

// TestFullDisk: a checkpoint that finds no space for its record leaves the journal as it is, and
// can be tried again. A flush that found none has failed for good.
func TestFullDisk(t *testing.T) {
	d, j, files := prepared(t)
	write(t, j, files, 1)
	full := d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "JOURNAL", Err: fs.ErrNoSpace})
	require.ErrorIs(t, j.Remove("dir/b"), fs.ErrNoSpace)
	require.EqualValues(t, 1, first(t, d, "dir/b"))
	full()
	require.NoError(t, j.Remove("dir/b"))
	_, err := d.Stat("dir/b")
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.EqualValues(t, 1, first(t, d.Crash(disk.Cut{Keep: disk.Nothing}), "dir/a"))

	_, err = files[0].WriteAt(sectorOf(2), 0)
	require.NoError(t, err)
	defer d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Path: "a", Err: fs.ErrNoSpace, Count: 1})()
	for range 2 {
		err = files[0].Datasync()
		require.Error(t, err)
		require.NotErrorIs(t, err, fs.ErrNoSpace)
	}
}

// TestFailedRecordMayBeThere: what a record holds whose flush has failed may be on the disk all the
// same. Its files take nothing more, which the next start would write over.
func TestFailedRecordMayBeThere(t *testing.T) {
	d, j, files := prepared(t)
	d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Path: "JOURNAL", Count: 1})
	for _, f := range files {
		_, err := f.WriteAt(sectorOf(2), 0)
		require.NoError(t, err)
	}
	require.ErrorIs(t, j.Sync(files), disk.ErrIO)
	j.Gather(false)
	for _, f := range files {
		_, err := f.WriteAt(sectorOf(3), 0)
		require.NoError(t, err)
		require.ErrorIs(t, f.Datasync(), disk.ErrIO)
	}
}

// TestFailedFlushOfAnother: a file whose flush has failed through one that has it open is flushed
// through none.
func TestFailedFlushOfAnother(t *testing.T) {
	for _, live := range []bool{true, false} {
		d, j, files := prepared(t)
		j.Gather(live)
		for _, f := range files {
			_, err := f.WriteAt(sectorOf(1), 0)
			require.NoError(t, err)
		}
		if live {
			require.NoError(t, j.Sync(files))
		}
		other, err := j.Open("dir/a")
		require.NoError(t, err)
		require.NoError(t, other.Zero(4096, 4096))
		d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Path: "a", Count: 1})
		require.ErrorIs(t, other.Datasync(), disk.ErrIO)
		if !live {
			require.ErrorIs(t, j.Sync(files), disk.ErrIO)
			continue
		}
		require.ErrorIs(t, j.Remove("dir/b"), disk.ErrIO, "the checkpoint fails, and the journal keeps what it has")
		left := d.Crash(disk.Cut{Keep: disk.Nothing})
		open(t, left, true)
		require.EqualValues(t, 1, first(t, left, "dir/a"))
	}
}

// TestForgedRecord: data written to a file is never taken for a record, wherever it ends up,
// because its author does not know the salt of the next checkpoint.
func TestForgedRecord(t *testing.T) {
	d, j, files := prepared(t)
	forge := func() []byte { // the journal's first record, with a higher number
		raw, err := fs.ReadFile(d, "dir/JOURNAL")
		require.NoError(t, err)
		le, forged := binary.LittleEndian, slices.Clone(raw[:64])
		le.PutUint64(forged[32:], 1<<40)
		le.PutUint32(forged[52:], crc32.Checksum(forged[:52], crc32.MakeTable(crc32.Castagnoli)))
		return forged
	}
	for shift := range 64 { // one of them has it where a page of the journal begins
		value := append(make([]byte, shift), bytes.Repeat(forge(), 4096/64)...)
		_, err := files[0].WriteAt(value[:4096], 0)
		require.NoError(t, err)
		write(t, j, files, 1)
	}
	for _, f := range files {
		require.NoError(t, f.Close())
	}
	require.NoError(t, j.Close())
	require.NoError(t, open(t, d, true).Close())

	f, err := d.Open("dir/JOURNAL")
	require.NoError(t, err)
	_, err = f.WriteAt(forge(), 4096*3)
	require.NoError(t, err)
	_, err = journal.Read(d, "dir", id)
	require.ErrorContains(t, err, "follows it", "with the salt it would count")
}

// TestDirectories: the journal takes the files of any directory, however it is named.
func TestDirectories(t *testing.T) {
	for _, dir := range []string{".", "/", "a/b/", "a//b"} {
		d := disk.New(1)
		require.NoError(t, d.MkdirAll(dir))
		j, _, err := journal.Open(d, journal.Options{Dir: dir, ID: id, Sequential: true})
		require.NoError(t, err)
		var files []fs.File
		for _, name := range []string{"x", "y"} {
			f, err := j.Create(path.Join(dir, name))
			require.NoError(t, err)
			require.NoError(t, f.Zero(0, 4096))
			require.NoError(t, f.Datasync())
			files = append(files, f)
		}
		j.Gather(true)
		write(t, j, files, 1)
		writes, err := journal.Read(d, dir, id)
		require.NoError(t, err)
		require.Len(t, writes, 2, dir)
	}
}

// TestGrowthGivesBack: a journal that finds no space to grow leaves the rest of the device to
// others.
func TestGrowthGivesBack(t *testing.T) {
	d, j, files := prepared(t)
	before, err := d.Stat("dir/JOURNAL")
	require.NoError(t, err)
	d.SetCapacity(d.Used() + 32<<10)
	for range 40 {
		write(t, j, files, 1)
	}
	after, err := d.Stat("dir/JOURNAL")
	require.NoError(t, err)
	require.Equal(t, before, after)
	free, _, err := d.Space("dir")
	require.NoError(t, err)
	require.EqualValues(t, 32<<10, free)
}

// TestALengthThatWasDropped: the flush of a journal that has grown fails, and its process ends. The
// next one sees the length, and writes where no power cut would leave anything unless that is
// flushed again.
func TestALengthThatWasDropped(t *testing.T) {
	d, j, files := prepared(t)
	before, err := d.Stat("dir/JOURNAL")
	require.NoError(t, err)
	for i := before / 4096; i > 1; i-- {
		write(t, j, files, 1)
	}
	d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Path: "JOURNAL", Count: 1})
	for _, f := range files {
		_, err := f.WriteAt(sectorOf(2), 0)
		require.NoError(t, err)
	}
	require.ErrorIs(t, j.Sync(files), disk.ErrIO)

	d = d.KillProcess()
	j = open(t, d, true)
	for i, name := range []string{"dir/a", "dir/b"} {
		files[i], err = j.Open(name)
		require.NoError(t, err)
		require.NoError(t, files[i].Datasync())
	}
	j.Gather(true)
	after, err := d.Stat("dir/JOURNAL")
	require.NoError(t, err)
	require.Greater(t, after, before)
	for i := range after/4096 - 1 {
		write(t, j, files, byte(3+i))
		left := d.Crash(disk.Cut{Keep: disk.Nothing})
		open(t, left, true)
		require.Equal(t, byte(3+i), first(t, left, "dir/a"))
	}
}

// TestTornOverAnOlderRecord: a power cut leaves sectors of the record that stood there before. What
// they hold ends with a CRC of its own, as a log's mark does, so that a CRC by the same polynomial
// over all of it can't tell the one from the other.
func TestTornOverAnOlderRecord(t *testing.T) {
	const page = 4096
	d, j, files := prepared(t)
	record := func(b byte) []byte {
		_, err := files[0].WriteAt(sectorOf(9), 0)
		require.NoError(t, err)
		_, err = files[1].WriteAt(append(binary.LittleEndian.AppendUint32([]byte{b}, crc32.Checksum([]byte{b}, crc32.MakeTable(crc32.Castagnoli))), make([]byte, 507)...), 0)
		require.NoError(t, err)
		require.NoError(t, j.Sync(files))
		all, err := fs.ReadFile(d, "dir/JOURNAL")
		require.NoError(t, err)
		return all[page : 2*page]
	}
	older := record(1)
	for _, f := range files { // which begins the journal anew
		require.NoError(t, f.Zero(0, disk.SectorSize))
		require.NoError(t, f.Datasync())
	}
	newer := record(2)
	require.NotEqual(t, older[disk.SectorSize:], newer[disk.SectorSize:])
	writes, err := journal.Read(d, "dir", id)
	require.NoError(t, err)
	require.Len(t, writes, 2)

	f, err := d.Open("dir/JOURNAL")
	require.NoError(t, err)
	_, err = f.WriteAt(older[disk.SectorSize:], page+disk.SectorSize)
	require.NoError(t, err)
	writes, err = journal.Read(d, "dir", id)
	require.NoError(t, err)
	require.Empty(t, writes, "a part of one record and a part of another")
}

// TestVersionOne: a journal whose records have one CRC, as they had at first, holds what it holds.
func TestVersionOne(t *testing.T) {
	const page = 4096
	d, j, files := prepared(t)
	write(t, j, files, 1)
	write(t, j, files, 2)
	left := d.Crash(disk.Cut{Keep: disk.Nothing})
	all, err := fs.ReadFile(left, "dir/JOURNAL")
	require.NoError(t, err)
	for at := 0; at < 3*page; at += page {
		head := all[at : at+56]
		head[7] = 1
		clear(head[44:48])
		binary.LittleEndian.PutUint32(head[52:], crc32.Checksum(head[:52], crc32.MakeTable(crc32.Castagnoli)))
	}
	f, err := left.Open("dir/JOURNAL")
	require.NoError(t, err)
	_, err = f.WriteAt(all, 0)
	require.NoError(t, err)
	open(t, left, true)
	require.EqualValues(t, 2, first(t, left, "dir/a"))
	require.EqualValues(t, 2, first(t, left, "dir/b"))
}
