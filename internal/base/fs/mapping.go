package fs

// Mappable is a File of the operating system, or a wrapper of one that does not change what is read.
type Mappable interface {
	// Map returns a mapping of the file's first size bytes, or nil if the platform has none.
	Map(size int64) *Mapping
}

// Map returns a mapping of the first size bytes of f, which may be shorter. It returns nil if f can't be mapped.
func Map(f File, size int64) *Mapping {
	if m, ok := f.(Mappable); ok {
		return m.Map(size)
	}
	return nil
}
