package ours

import "github.com/ledgerkv/ledgerkv/internal/base/fs"

// Map implements fs.Mappable, so that reads are as fast as without counting.
func (f *countingFile) Map(size int64) *fs.Mapping { return fs.Map(f.File, size) }
