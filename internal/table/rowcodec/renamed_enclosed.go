package rowcodec

import (
	"bytes"
	"slices"
	"strings"
)

// Marshaling methods can store fields by name inside a string, as with gob. CheckRenamed can't look into that, so the
// writer of a job lists those fields.

// enclosedPrefix tells those paths from OptionalNames and OptionalPaths.
const enclosedPrefix = "!"

// EnclosedPaths returns the paths of the fields that marshaling methods store by name inside a string, each after
// enclosedPrefix. The caller must not change them. Like Class, it counts as a use of the codec.
func (c *Codec) EnclosedPaths() []string { return c.survey().enclosed }

// enclosed returns the EnclosedPaths among the paths of a sealed type. Methods that write no names, as for a URL, have
// none, because a rename does them no harm.
func (p *plan) enclosed(written []string) (paths []string) {
	data := encodingOf(p, p.zero())
	if data == nil {
		return nil
	}
	zero := p.format.parse(data)
	if zero.shape != shapeScalar {
		return nil
	}
	_, content := p.content(zero)
	for _, path := range written {
		name := path[strings.LastIndex(path, ".")+1:]
		if content.shape == shapeMap || bytes.Contains(data, []byte(name)) {
			paths = append(paths, enclosedPrefix+path)
		}
	}
	return paths
}

// CheckEnclosed is CheckWritten for a job. listed has its writer's EnclosedPaths, among other names.
func (c *Codec) CheckEnclosed(listed []string) error {
	var written []string
	for _, name := range listed {
		if path, ok := strings.CutPrefix(name, enclosedPrefix); ok {
			written = append(written, path)
		}
	}
	isUnlisted := func(path string) bool { return !slices.Contains(c.EnclosedPaths(), enclosedPrefix+path) }
	return c.CheckWritten(Recorded{writtenRecord: written}, isUnlisted)
}
