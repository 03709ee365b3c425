package archive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Releases 0.4 to 0.6 wrote the first backups of a restored cluster to an interim archive, in a subdirectory.

const interimDir = "interim"

// addInterim extends a catalog by the interim archives that continue it.
func (a *Archive) addInterim(ctx context.Context, c *Catalog) error {
	names, err := a.storage.List(ctx, interimDir)
	if err != nil {
		return fmt.Errorf("archive: listing %s: %w", interimDir, err)
	}
	dirs := map[uint64]string{}
	for _, name := range names {
		base, _, _ := strings.Cut(strings.TrimPrefix(name, interimDir+"/"), "/")
		_, number, _ := strings.Cut(base, "-")
		if timeline, err := strconv.ParseUint(number, 10, 64); err == nil {
			dirs[timeline] = interimDir + "/" + base + "/"
		}
	}
	owner := c.Lineage
	for _, timeline := range slices.Sorted(maps.Keys(dirs)) {
		if !mayContinue(timeline, last(c.Series)) {
			continue
		}
		switch next, err := New(subdirectory{a.storage, dirs[timeline]}, a.opts).readCatalog(ctx); {
		case errors.Is(err, ErrEmpty), isDamage(err) && a.opts.Salvage:
		case err != nil:
			return fmt.Errorf("in the archive's directory %s: %w", dirs[timeline], err)
		case len(owner) > 0 && !slices.Contains(next.Lineage, owner[0]):
		case !losesGroup(last(c.Series), last(next.Series)):
			c.Series = append(c.Series, next.Series...)
			c.Lineage = slices.Clone(next.Lineage)
			c.Encrypted = c.Encrypted || next.Encrypted
			c.Bytes += next.Bytes
		}
	}
	// A restore forgets the last ID of a full lineage, but needs the owner's to take the archive over.
	if len(owner) > 0 && slices.Index(c.Lineage, owner[0]) == maxFormer {
		slices.Reverse(c.Lineage[maxFormer-1:])
	}
	return nil
}

// mayContinue reports whether the interim archive of a timeline may have a later state than s.
func mayContinue(timeline uint64, s *Series) bool {
	switch {
	case timeline == s.Timeline && len(s.Missing) > 0:
		return true // The takeover was interrupted, so only the interim archive may have all groups.
	case timeline <= s.Timeline:
		return false // s has replaced it.
	default:
		// An owner that has written since the restore was alive, so the interim backups are those of a copy.
		return !s.Active.After(time.UnixMicro(int64(timeline)))
	}
}

// losesGroup reports whether a newer series has yet to copy a group of an older one. A node that has just
// joined may not know the placed groups, and then doesn't list them as missing.
func losesGroup(older, newer *Series) bool {
	return slices.ContainsFunc(older.Groups, func(g GroupRanges) bool {
		copied := slices.ContainsFunc(newer.Groups, func(other GroupRanges) bool { return other.ID == g.ID })
		return !copied && g.Dropped.IsZero() && (g.Placement != nil || slices.Contains(newer.Missing, g.Name))
	})
}

// subdirectory reads the part of a storage whose names begin with prefix.
type subdirectory struct {
	storage Storage
	prefix  string
}

func (s subdirectory) Get(ctx context.Context, name string) ([]byte, error) {
	return s.storage.Get(ctx, s.prefix+name)
}

func (s subdirectory) List(ctx context.Context, dir string) (names []string, err error) {
	full, err := s.storage.List(ctx, s.prefix+dir)
	for _, name := range full {
		names = append(names, strings.TrimPrefix(name, s.prefix))
	}
	return names, err
}

func (subdirectory) Put(context.Context, string, []byte) error { return errors.ErrUnsupported }
func (subdirectory) Delete(context.Context, string) error      { return errors.ErrUnsupported }
