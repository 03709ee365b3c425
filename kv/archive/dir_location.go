package archive

import "path/filepath"

// Location returns the directory's path; see [Storage].
func (d directory) Location() string { return filepath.Clean(d.root) }
