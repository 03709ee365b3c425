package archive

import (
	"context"
	"iter"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Each increment leaves a file, and reading many small ones takes far longer than their data does. So an index file
// whose parts are small comes with one more file that has all their records. The small files stay, because running
// restores read them.

// mergedShare is the part of Archive.partBytes up to which a page is merged. It bounds the delay of that increment.
const mergedShare = 8

// mergePage returns the value of page.Merged. It reads the source, because a backup has no key to read the archive.
// A failure, such as a trimmed log, only makes restores slower.
func (r *run) mergePage(ctx context.Context, g Group, page part) file {
	if page.Bytes > int64(r.partBytes/mergedShare) {
		return file{}
	}
	pack, end, err := r.readPart(ctx, g, nil, page.After, page.End.Index)
	if err != nil || end != page.End {
		return file{}
	}
	merged, err := r.writer.write(ctx, "logs", pack)
	if err != nil {
		return file{}
	}
	return merged
}

// readsMerged reports whether to read a page's merged file. At the target's time, the names of the small files are
// needed, since they tell when each entry was copied.
func (r *Reader) readsMerged(p part) bool { return p.Merged.Name != "" && !r.beyond(p.End.Time) }

// contents yields the log's files that have entries after an index, and every error, in order.
func (r *Reader) contents(ctx context.Context, after raft.Index) iter.Seq[content] {
	a := r.archive
	return func(yield func(content) bool) {
		pages := map[file]part{}
		files := func(yield func(part, error) bool) {
			for p, err := range a.walkExcept(ctx, r.log, after, r.readsMerged) {
				if r.readsMerged(p) {
					pages[p.Merged] = p
					p = part{After: p.After, End: p.End, File: p.Merged}
				}
				if !yield(p, err) {
					return
				}
			}
		}
		for c := range a.readAhead(ctx, files) {
			page, merged := pages[c.File]
			delete(pages, c.File)
			if merged && c.err != nil {
				for small := range a.readAhead(ctx, a.walk(ctx, []part{page}, after)) {
					if !yield(small) {
						return
					}
				}
			} else if !yield(c) {
				return
			}
		}
	}
}
