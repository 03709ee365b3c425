package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
)

// Check looks for missing and truncated files among the backups of the archive's owner, and returns how
// many files it has looked for. Unlike [Archive.Verify], it reads only metadata. It finds truncated snapshots
// and logs only if the storage is a [Sizer]. The error wraps a *DamageError for each affected group.
//
// [Archive.Backup] begins with the same check, and copies those groups again. Check does not report damage
// that a backup has already recorded.
func (a *Archive) Check(ctx context.Context) (files int, err error) {
	c, err := a.search(ctx)
	if ctx.Err() == nil {
		a.found.Store(&c)
	}
	return c.files, errors.Join(err, c.manifestDamage, errors.Join(c.findings()...))
}

// checker is one pass over an archive's files. It takes one day's directory at a time, to bound its memory.
type checker struct {
	*Archive
	// pending are the files that are yet to be looked for, by directory.
	pending        map[string][]neededFile
	files          int
	manifestDamage error
	// groups has the first finding for each group's name.
	groups map[string]error
	// damaged has the checkpoint files of the damaged chains. They identify a chain in a later manifest.
	damaged map[string]bool
}

func (a *Archive) newChecker() checker {
	return checker{Archive: a, pending: map[string][]neededFile{}, groups: map[string]error{}, damaged: map[string]bool{}}
}

type neededFile struct {
	file
	group string
	chain *chain
	// decode returns the parts that an index file lists. It is nil for other files.
	decode func(data []byte) ([]part, error)
}

// check returns the findings that a backup has to deal with. Continuous archiving calls Check beside its backups, so
// that none of them waits for a search.
func (a *Archive) check(ctx context.Context) (checker, error) {
	if _, continuous := a.storage.(polledStorage); continuous {
		return *cmp.Or(a.found.Load(), new(checker)), nil
	}
	return a.search(ctx)
}

// search returns no findings together with an error.
func (a *Archive) search(ctx context.Context) (checker, error) {
	l, err := a.loadOrRecall(ctx)
	for attempt := 0; err == nil && attempt < maxAttempts; attempt++ {
		if l.owner() == nil {
			return checker{}, ErrEmpty
		}
		c := a.newChecker()
		c.manifestDamage = l.damage
		if err := c.checkSeries(ctx, cmp.Or(l.confirmed(l.owner().Timeline), new(series))); err != nil {
			return checker{}, err
		}
		if len(c.damaged) == 0 {
			return c, nil
		}
		searched := l.manifest
		l, err = a.loadOrRecall(ctx)
		if err == nil && !c.mayBePruned(searched, l.manifest) {
			return c, nil
		}
	}
	return checker{}, cmp.Or(err, ErrConflict)
}

// mayBePruned reports whether a prune since the searched manifest could explain a finding. A new generation alone does
// not show that: writers that outbid each other raise it too, and may do so during every long search.
func (c *checker) mayBePruned(searched, current *manifest) bool {
	if current.Generation == searched.Generation {
		return false
	}
	// A prune removes files only from the start of a chain, and first takes that start out of the manifest.
	return slices.ContainsFunc(current.removedFrom(searched), func(b branch) bool {
		start := b.File == b.chain.Checkpoints[0].File || (!b.snapshot && b.File == b.chain.Log[0].File)
		return start && c.damaged[b.chain.Checkpoints[0].File.Name]
	})
}

func (c *checker) checkSeries(ctx context.Context, s *series) error {
	for _, g := range s.Groups {
		for _, ch := range g.Chains {
			if ch.Damaged || g.DroppedAt != 0 {
				continue
			}
			for _, point := range ch.Checkpoints {
				c.need(neededFile{point.File, g.Name, ch, decodeChunks})
			}
			c.needParts(g.Name, ch, ch.Log)
		}
	}
	for len(c.pending) > 0 {
		// An index is newer than the files that it lists, so this order visits each directory once.
		if err := c.checkDir(ctx, slices.Max(slices.Collect(maps.Keys(c.pending)))); err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) need(f neededFile) {
	dir := path.Dir(f.Name)
	c.pending[dir] = append(c.pending[dir], f)
	c.files++
}

func (c *checker) needParts(group string, ch *chain, parts []part) {
	for _, p := range parts {
		f := neededFile{file: p.File, group: group, chain: ch}
		if p.Level > 0 {
			f.decode = decodeParts
		}
		c.need(f)
	}
}

func decodeParts(data []byte) (parts []part, err error) {
	err = json.Unmarshal(data, &parts)
	return parts, err
}

func decodeChunks(data []byte) (parts []part, err error) {
	var index snapshotIndex
	err = json.Unmarshal(data, &index)
	for _, f := range index.Chunks {
		parts = append(parts, part{File: f})
	}
	return parts, err
}

func (c *checker) checkDir(ctx context.Context, dir string) error {
	sizes, err := c.sizes(ctx, dir)
	if err != nil {
		return fmt.Errorf("archive: listing %s: %w", dir, err)
	}
	for len(c.pending[dir]) > 0 {
		var indexes []neededFile
		for _, f := range c.pending[dir] {
			switch size, exists := sizes[f.Name]; {
			case !exists:
				c.note(f, &DamageError{f.Name, missing{}})
			case size != unknownSize && size != f.Size:
				c.note(f, f.wrongSize(size))
			case f.decode != nil:
				indexes = append(indexes, f)
			}
		}
		delete(c.pending, dir)
		if err := c.expand(ctx, indexes); err != nil {
			return err
		}
	}
	return nil
}

// expand reads index files, and adds the files that they list to the pending ones.
func (c *checker) expand(ctx context.Context, indexes []neededFile) error {
	var files []file
	for _, f := range indexes {
		files = append(files, f.file)
	}
	for read := range c.readAhead(ctx, asParts(files)) {
		f := indexes[0]
		indexes = indexes[1:]
		if isDamage(read.err) {
			c.note(f, read.err)
			continue
		}
		if read.err != nil {
			return read.err
		}
		parts, err := f.decode(read.data)
		if err != nil {
			c.note(f, &DamageError{f.Name, err})
			continue
		}
		c.needParts(f.group, f.chain, parts)
	}
	return nil
}

const unknownSize = -1

func (a *Archive) sizes(ctx context.Context, dir string) (map[string]int64, error) {
	if s, ok := a.storage.(Sizer); ok {
		if sizes, err := s.Sizes(ctx, dir); !errors.Is(err, errors.ErrUnsupported) {
			return sizes, err
		}
	}
	names, err := a.storage.List(ctx, dir)
	sizes := map[string]int64{}
	for _, name := range names {
		sizes[name] = unknownSize
	}
	return sizes, err
}

func (c *checker) note(f neededFile, damage error) {
	c.groups[f.group] = cmp.Or(c.groups[f.group], damage)
	for _, point := range f.chain.Checkpoints {
		c.damaged[point.File.Name] = true
	}
}

func (c *checker) findings() (all []error) {
	for _, name := range slices.Sorted(maps.Keys(c.groups)) {
		all = append(all, fmt.Errorf("group %q: %w", name, c.groups[name]))
	}
	return all
}

// mark records the findings in a group's history. The chains stay, as parts of them may be restorable.
func (c *checker) mark(g *groupHistory) {
	for _, ch := range g.Chains {
		if slices.ContainsFunc(ch.Checkpoints, func(p checkpoint) bool { return c.damaged[p.File.Name] }) {
			ch.Damaged = true
		}
	}
}
