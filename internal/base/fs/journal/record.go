package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// A record begins at a page boundary and takes whole pages (docs/internals/format/directory.md, "Journal").
const (
	pageSize   = 4096
	sectorSize = 512
	magic      = "LKVJNL\x00\x02"
	magic1     = "LKVJNL\x00\x01" // of records whose sum has no upper half
	headerSize = 8 + 16 + 8 + 8 + 4 + 4 + 4 + 4
	// maxBody is the maximum size of a record's body. If the writes exceed it, their files are
	// flushed directly.
	maxBody = 8 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ID identifies the directory that a journal belongs to, by its UUID.
type ID = [16]byte

// header is what a record begins with.
type header struct {
	id ID
	// salt is the same in all records since the last checkpoint, and is chosen at random at each
	// checkpoint. So data written to a file can't be crafted to look like a record.
	salt   uint64
	seq    uint64
	length int    // of the body that follows, in bytes
	sum    uint64 // the body's, see fs.Checksum
}

func (h *header) put(b []byte) {
	le := binary.LittleEndian
	copy(b, magic)
	copy(b[8:], h.id[:])
	le.PutUint64(b[24:], h.salt)
	le.PutUint64(b[32:], h.seq)
	le.PutUint32(b[40:], uint32(h.length))
	le.PutUint32(b[44:], uint32(h.sum>>32))
	le.PutUint32(b[48:], uint32(h.sum))
	le.PutUint32(b[52:], crc32.Checksum(b[:52], castagnoli))
}

// headerAt decodes a header; ok is false where there is none.
func headerAt(b []byte) (h header, ok bool) {
	le := binary.LittleEndian
	if len(b) < headerSize || (string(b[:8]) != magic && string(b[:8]) != magic1) ||
		le.Uint32(b[52:]) != crc32.Checksum(b[:52], castagnoli) {
		return h, false
	}
	n := le.Uint32(b[40:])
	h.id, h.salt, h.seq, h.length = ID(b[8:24]), le.Uint64(b[24:]), le.Uint64(b[32:]), int(n)
	h.sum = uint64(le.Uint32(b[44:]))<<32 | uint64(le.Uint32(b[48:]))
	return h, n <= maxBody
}

// size returns the space that a record with a body of n bytes takes.
func size(n int) int64 { return (headerSize + int64(n) + pageSize - 1) &^ (pageSize - 1) }

// Write is a write that a journal holds.
type Write struct {
	// Path is the file's path, relative to the journal's directory.
	Path string
	// Off is where in the file Data begins, in bytes.
	Off  int64
	Data []byte
}

// A body has for each file the length of its path (2), that of its writes (4), the path and the
// writes: offset (8), length (4), how many zeros follow (4), bytes.
const (
	fileHead  = 2 + 4
	writeHead = 8 + 4 + 4
)

var errBody = errors.New("a record's body is malformed")

// writesIn decodes a record's body; the result may refer to it.
func writesIn(body []byte) (all []Write, err error) {
	le := binary.LittleEndian
	for len(body) > 0 {
		if len(body) < fileHead {
			return nil, errBody
		}
		name, n := int64(le.Uint16(body)), int64(le.Uint32(body[2:]))
		body = body[fileHead:]
		if int64(len(body)) < name+n {
			return nil, errBody
		}
		file, writes := string(body[:name]), body[name:name+n]
		body = body[name+n:]
		if !local(file) {
			return nil, fmt.Errorf("a record names the file %q, which is not below the directory", file)
		}
		for len(writes) > 0 {
			if len(writes) < writeHead {
				return nil, errBody
			}
			off, n, zeros := int64(le.Uint64(writes)), int64(le.Uint32(writes[8:])), le.Uint32(writes[12:])
			writes = writes[writeHead:]
			if int64(len(writes)) < n || zeros > maxBody || off < 0 {
				return nil, errBody
			}
			data := writes[:n:n]
			if zeros > 0 {
				data = append(data, make([]byte, zeros)...)
			}
			all = append(all, Write{file, off, data})
			writes = writes[n:]
		}
	}
	return all, nil
}

// local reports whether a relative path is clean and leads to a file below its directory.
func local(name string) bool {
	return name != "" && name != "." && name[0] != '/' && path.Clean(name) == name &&
		name != ".." && !(len(name) > 2 && name[:3] == "../")
}

// contents is what a journal holds.
type contents struct {
	writes []Write
	// salt is that of the records, next the sequence number for the one that comes next, size the
	// journal's length.
	salt, next uint64
	size       int64
	// end is the offset after the last record.
	end int64
}

// Name is the journal's file name.
const Name = "JOURNAL"

// Read returns the writes in the journal in dir, in order. It changes nothing. It returns a
// *CorruptionError for damage, and an error that wraps fs.ErrNotExist if there is no journal. It
// blocks on the device.
func Read(fsys fs.FS, dir string, id ID) ([]Write, error) {
	c, err := read(fsys, path.Join(dir, Name), id)
	return c.writes, err
}

// Reader reads a journal that grows, and decodes each record once. The zero value starts at the
// first record.
type Reader struct{ last contents }

// End returns the offset after the records that were read, in bytes.
func (r *Reader) End() int64 { return r.last.end }

// Read is like the function Read, but returns only the writes after End. The journal must not have
// changed before End.
func (r *Reader) Read(fsys fs.FS, dir string, id ID) ([]Write, error) {
	c, err := readAfter(r.last, fsys, path.Join(dir, Name), id)
	if err != nil {
		return nil, err
	}
	r.last = contents{salt: c.salt, next: c.next, end: c.end}
	return c.writes, nil
}

func read(fsys fs.FS, name string, id ID) (contents, error) {
	return readAfter(contents{}, fsys, name, id)
}

// readAfter adds the records after c.end to c.
func readAfter(c contents, fsys fs.FS, name string, id ID) (_ contents, err error) {
	f, err := fsys.Open(name)
	if err != nil {
		return c, err
	}
	defer f.Close()
	if c.size, err = f.Size(); err != nil {
		return c, err
	}
	corrupt := func(at int64, format string, args ...any) error {
		return &CorruptionError{Path: name, Offset: at, Err: fmt.Errorf(format, args...)}
	}
	at := c.end
	for {
		h, body, err := recordAt(f, at)
		if err != nil {
			return c, err
		}
		if body == nil && at == 0 {
			return c, corrupt(at, "the first record is damaged, or a newer program wrote it")
		}
		if body == nil || (at > 0 && (h.salt != c.salt || h.seq != c.next)) {
			break
		}
		if h.id != id {
			return c, corrupt(at, "it belongs to the directory %x, expected %x", h.id, id)
		}
		writes, err := writesIn(body)
		if err != nil {
			return c, corrupt(at, "record %d: %w", h.seq, err)
		}
		c.salt, c.next, at = h.salt, h.seq+1, at+size(h.length)
		c.writes, c.end = append(c.writes, writes...), at
	}
	// Each record is durable before the next one is begun. So a valid record after the end proves
	// that the records in between have been lost.
	for look := at + pageSize; look < min(at+size(maxBody)+1, c.size); look += pageSize {
		if h, body, err := recordAt(f, look); err != nil || (body != nil && h.salt == c.salt && h.seq > c.next) {
			return c, errors.Join(err, corrupt(at, "record %d is damaged: record %d follows it", c.next, h.seq))
		}
	}
	return c, nil
}

// recordAt reads a record. body is nil if there is no complete record.
func recordAt(f io.ReaderAt, at int64) (h header, body []byte, err error) {
	var head [headerSize]byte
	if n, err := f.ReadAt(head[:], at); n < len(head) {
		if err == io.EOF {
			err = nil
		}
		return h, nil, err
	}
	h, ok := headerAt(head[:])
	if !ok {
		return h, nil, nil
	}
	body = make([]byte, h.length)
	if n, err := f.ReadAt(body, at+headerSize); n < len(body) {
		if err == io.EOF {
			err = nil
		}
		return h, nil, err
	}
	if !fs.Intact(body, h.sum) {
		return h, nil, nil
	}
	return h, body, nil
}

// CorruptionError reports that a journal does not hold what was written to it, so files may lack
// writes that were reported as durable. Nothing was changed.
type CorruptionError struct {
	Path string
	// Offset is the file offset at which the damage begins.
	Offset int64
	Err    error
}

// Error names the file and the offset.
func (e *CorruptionError) Error() string {
	return fmt.Sprintf("journal: corruption in %s at offset %d: %v", e.Path, e.Offset, e.Err)
}

// Unwrap returns the cause.
func (e *CorruptionError) Unwrap() error { return e.Err }
