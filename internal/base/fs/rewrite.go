package fs

import (
	"bytes"
	"io"
)

// atomicSector is the unit that a disk writes completely or not at all
// (docs/internals/format/directory.md, "Assumptions about disks").
const atomicSector = 512

// A Rewriter saves one small file again and again, atomically and durably. A new file costs the device
// several blocks of metadata, so a Rewriter overwrites the old one if only one sector changes. The zero
// value is ready for use.
type Rewriter struct {
	// durable is set if the last Write succeeded. Otherwise the disk may not hold what a read returns.
	durable bool
}

// Write is like WriteFileAtomic. After an error the file has its old or its new content.
func (r *Rewriter) Write(fsys FS, dir, name string, data []byte) error {
	if r.durable && overwriteSector(fsys, name, data) {
		return nil
	}
	err := WriteFileAtomic(fsys, dir, name, data)
	r.durable = err == nil
	return err
}

// overwriteSector durably overwrites a file that differs from data in at most one sector. It reports
// whether it has.
func overwriteSector(fsys FS, name string, data []byte) bool {
	f, err := fsys.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	old := make([]byte, len(data)+1) // The extra byte shows a longer file.
	if n, err := f.ReadAt(old, 0); n != len(data) || err != io.EOF {
		return false
	}
	changed := 0
	for from := 0; from < len(data); from += atomicSector {
		to := min(from+atomicSector, len(data))
		if !bytes.Equal(old[from:to], data[from:to]) {
			changed++
		}
	}
	if changed > 1 {
		return false // A power failure could leave a mix of old and new sectors.
	}
	_, err = f.WriteAt(data, 0)
	return err == nil && f.Datasync() == nil
}
