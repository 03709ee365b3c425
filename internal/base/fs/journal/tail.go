package journal

import (
	"encoding/binary"
	"io"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// BrokenTail returns the offset of a last record that was begun but is not intact, or 0 if there is none.
// Open drops such a record, since it can't tell damage from a write that a crash has interrupted. A
// journal that was closed has none. The errors are those of Read.
func BrokenTail(fsys fs.FS, dir string, id ID) (offset int64, _ error) {
	name := path.Join(dir, Name)
	c, err := read(fsys, name, id)
	if err != nil {
		return 0, err
	}
	f, err := fsys.Open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var head [headerSize]byte
	if _, err := f.ReadAt(head[:], c.end); err != nil && err != io.EOF {
		return 0, err
	}
	le := binary.LittleEndian
	hasSalt := le.Uint64(head[24:]) == c.salt
	le.PutUint64(head[24:], c.salt) // in case the damage is in the salt
	if _, valid := headerAt(head[:]); hasSalt || valid {
		return c.end, nil
	}
	return 0, nil
}
