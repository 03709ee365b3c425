package pebble

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// scrubBytes is how much of a table one step of a pass reads, rounded up to whole blocks.
const scrubBytes = 256 << 10

// storeFiles holds the information needed to check the files of an open store. It never changes.
type storeFiles struct {
	dir    string
	disk   *disk
	reader sstable.ReaderOptions
	// What the store was opened with: its format version, its options file, which has no checksum, and
	// the intact part of its manifest. Each is zero if it could not be read then.
	version  pebble.FormatMajorVersion
	options  []byte
	manifest manifestExtent
}

func newStoreFiles(dir string, d *disk, options *pebble.Options) *storeFiles {
	options = options.Clone()
	options.EnsureDefaults()
	f := &storeFiles{dir: dir, disk: d, reader: options.MakeReaderOptions()}
	if desc, err := pebble.Peek(dir, d.FS); err == nil {
		f.version = desc.FormatMajorVersion
		f.options, _ = readAll(d.FS, desc.OptionsFilename)
		data, _ := readAll(d.FS, desc.ManifestFilename)
		f.manifest.name = d.PathBase(desc.ManifestFilename)
		f.manifest.bytes, _ = checkManifest(data)
	}
	return f
}

func readAll(fs vfs.FS, name string) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	return data, nil
}

// table is a table file of the store. size is in bytes, and 0 if only a part of the file is in use.
type table struct {
	name string
	size int64
}

// scrub is a pass over the files of a store.
type scrub struct {
	store *Store
	begun bool
	// tables are those that remain, and blocks what remains of the first of them; nil before its
	// layout is read.
	tables []table
	blocks []block.Handle
}

// Scrub starts a pass that checks Pebble's marker files, manifest, options file and SSTables for
// damage. Each call of the returned function performs one step of the pass; see
// [statemachine.Scrubber]. The pass bypasses Pebble's block cache. Damage is reported as a
// *CorruptionError and does not stop the database. The pass ends early if the database is closed or
// has failed.
func (s *Store) Scrub() (next func() (n int, err error)) { return (&scrub{store: s}).next }

func (p *scrub) next() (n int, err error) {
	s := p.store
	if s.health.err() != nil || s.enter() != nil {
		return 0, nil
	}
	defer s.leave()
	path := s.files.dir
	switch {
	case !p.begun:
		// A new manifest may replace the one that is being read.
		if n, path, err = s.files.checkMetadata(); err != nil {
			n, path, err = s.files.checkMetadata()
		}
		p.begun, p.tables = !isTemporary(err), s.tables()
	case len(p.tables) == 0:
		return 0, nil
	default:
		t := p.tables[0]
		path = s.files.disk.PathJoin(path, t.name)
		n, err = p.checkBlocks(path, t.size)
		if !isTemporary(err) && (err != nil || len(p.blocks) == 0) {
			p.tables, p.blocks = p.tables[1:], nil
		}
		if err != nil && !slices.ContainsFunc(s.tables(), func(o table) bool { return o.name == t.name }) {
			err = nil // a compaction has removed it
		}
	}
	switch {
	case isTemporary(err):
		return 0, &shortageError{s.files.dir, err}
	case err != nil:
		err = &CorruptionError{Path: path, Err: err}
	}
	return max(n, 1), err
}

// tables returns the files of the store's current tables.
func (s *Store) tables() (all []table) {
	levels, _ := s.db.SSTables() // it fails only with options
	for _, info := range slices.Concat(levels...) {
		t := table{name: fmt.Sprintf("%s.sst", info.BackingSSTNum)}
		if !info.Virtual {
			t.size = int64(info.Size)
		}
		if !info.Virtual || !slices.Contains(all, t) {
			all = append(all, t)
		}
	}
	return all
}

// checkMetadata checks the store's metadata files. path is the file in which err was found.
func (f *storeFiles) checkMetadata() (n int, path string, err error) {
	fs, durable := f.disk.FS, f.disk.manifest.Load()
	if durable == nil {
		durable = &f.manifest
	}
	desc, err := pebble.Peek(f.dir, fs)
	if err != nil {
		return 0, f.dir, err
	}
	if !desc.Exists || desc.FormatMajorVersion < f.version || (f.options != nil && desc.OptionsFilename == "") {
		return 0, f.dir, errors.New("a marker or the options file is missing")
	}
	data, err := readAll(fs, desc.ManifestFilename)
	intact := 0
	if err == nil {
		intact, err = checkManifest(data)
	}
	if err == nil && fs.PathBase(desc.ManifestFilename) == durable.name && intact < durable.bytes {
		err = fmt.Errorf("%d bytes are intact, expected %d", intact, durable.bytes)
	}
	if err != nil || f.options == nil {
		return len(data), desc.ManifestFilename, err
	}
	options, err := readAll(fs, desc.OptionsFilename)
	if err == nil && !bytes.Equal(options, f.options) {
		err = errors.New("the file has changed since the store was opened")
	}
	return len(data) + len(options), desc.OptionsFilename, err
}

// checkBlocks verifies the checksums of the next blocks of a table.
func (p *scrub) checkBlocks(path string, size int64) (n int, err error) {
	files := p.store.files
	if p.blocks == nil {
		if p.blocks, err = files.blocksOf(path, size); err != nil {
			return 0, err
		}
	}
	f, err := files.disk.FS.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var buf []byte
	for ; len(p.blocks) > 0 && n < scrubBytes; p.blocks = p.blocks[1:] {
		h := p.blocks[0]
		length := int(h.Length) + block.TrailerLen
		buf = slices.Grow(buf[:0], length)[:length]
		if _, err := f.ReadAt(buf, int64(h.Offset)); err != nil {
			return n, err
		}
		if err := block.ValidateChecksum(block.ChecksumTypeCRC32c, buf, h); err != nil {
			return n, err
		}
		n += length
	}
	return n, nil
}

// blocksOf checks the size and the footer of a table, and returns all its blocks.
func (f *storeFiles) blocksOf(path string, size int64) ([]block.Handle, error) {
	file, err := f.disk.FS.Open(path)
	if err != nil {
		return nil, err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err == nil && size != 0 && readable.Size() != size {
		err = fmt.Errorf("the file has %d bytes, expected %d", readable.Size(), size)
	}
	var r *sstable.Reader
	if err == nil {
		r, err = sstable.NewReader(context.Background(), readable, f.reader)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	defer r.Close()
	l, err := r.Layout()
	if err != nil {
		return nil, err
	}
	var blocks []block.Handle
	for _, b := range l.Data {
		blocks = append(blocks, b.Handle)
	}
	for _, b := range l.Filter {
		blocks = append(blocks, b.Handle)
	}
	blocks = slices.Concat(blocks, l.Index, l.ValueBlock, []block.Handle{
		l.TopIndex, l.RangeDel, l.RangeKey, l.ValueIndex, l.Properties, l.MetaIndex, l.BlobReferenceIndex,
	})
	return slices.DeleteFunc(blocks, func(h block.Handle) bool { return h.Length == 0 }), nil
}
