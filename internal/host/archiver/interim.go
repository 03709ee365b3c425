package archiver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// A restored cluster can't tell at first whether the archive's owner is lost or only idle. With RestoreIfEmpty, it
// meanwhile writes an interim archive in a subdirectory, which does not affect the owner (docs/internals/adr/0012).

const (
	interimDir = "interim"
	// ownerSilence, plus two intervals, is how long an archive's owner must not have written to count as lost.
	ownerSilence = idleBackupInterval + time.Minute
)

// standing is a cluster's relation to the archive.
type standing int

const (
	// noClaim leaves it to the backup to check the owner.
	noClaim standing = iota
	// waitsForOwner: the owner is an ancestor, and has not written since the restore.
	waitsForOwner
	// inherits: that owner has missed a backup.
	inherits
	// onlyCopy: the ancestor has written since the restore, so it was alive then.
	onlyCopy
	// owns: the archive has a complete backup of this cluster.
	owns
)

// sharedStanding is a standing that any goroutine may read.
type sharedStanding struct{ value atomic.Int32 }

func (s *sharedStanding) load() standing      { return standing(s.value.Load()) }
func (s *sharedStanding) store(next standing) { s.value.Store(int32(next)) }

// updateStanding chooses the archive that the next backup goes to. After an error, the choice stays.
func (a *Archiver) updateStanding(ctx context.Context, closing bool) error {
	n := a.host.Node
	lineage := n.Lineage()
	switch {
	case !a.opts.RestoreIfEmpty:
		return nil // Only an operator's backup takes the archive over.
	case a.standing.load() == owns:
		return nil // The takeover is complete.
	case n.Timeline() == 0, len(lineage) == 0:
		return nil // The cluster is not known to succeed another, so it has no archive to inherit.
	case n.Rehearsal():
		return nil // A trial must leave the real cluster's archive alone.
	}
	next, err := a.findStanding(ctx, lineage, uint64(n.Timeline()))
	if next == inherits && closing { // A full backup may take too long.
		next = waitsForOwner
	}
	if err != nil && a.standing.load() == inherits { // The owner may have come back meanwhile.
		a.standing.store(noClaim)
	}
	if err != nil || next == a.standing.load() {
		return err
	}
	before := a.destination()
	a.standing.store(next)
	switch next {
	case waitsForOwner:
		dir := keyOf(n).in(interimDir)
		a.interim = archive.New(subdirectory{a.storage, dir},
			archive.Options{Encrypt: a.opts.Encrypt, KeyID: a.opts.KeyID})
		a.log.Info("backups go to a subdirectory of the archive until its owner counts as lost", "dir", dir)
	case owns:
		a.tasks.Go(func() { a.removeInterim(ctx, lineage) })
	}
	if a.destination() != before {
		a.idle = idleState{}
		a.state.Last.Store(0)
		a.resetProgress()
		_ = a.follow(ctx) // The backup reports the error.
	}
	return nil
}

func (a *Archiver) destination() *archive.Archive {
	if a.standing.load() == waitsForOwner {
		return a.interim
	}
	return a.archive
}

func (a *Archiver) findStanding(ctx context.Context, lineage []string, timeline uint64) (standing, error) {
	main, err := a.archive.Open(ctx)
	if errors.Is(err, archive.ErrEmpty) {
		return noClaim, nil
	}
	if err != nil {
		return noClaim, err
	}
	switch owner := lastSeries(main); {
	case main.Cluster != a.host.Cluster || !descendsFrom(lineage, main):
		return noClaim, nil
	case owner.Timeline == timeline && !owner.Until.IsZero():
		return owns, nil
	case owner.Timeline >= timeline:
		return noClaim, nil
	}
	latest, wrote, err := latestCatalog(ctx, a.opts, main, timeline, a.log)
	if err != nil || wroteSince(wrote, timeline) {
		return onlyCopy, err
	}
	silence := ownerSilence + 2*a.opts.Interval
	if latest != main { // An earlier successor that is alive goes first.
		silence *= 2
		wrote, err = lastActivity(ctx, a.storage, main)
	}
	if err != nil || time.Since(wrote) <= silence {
		return waitsForOwner, err
	}
	// The silence before the restore may come from an outage of the archive.
	c, err := getJSON[claim](ctx, a.storage, claimName(timeline))
	if c.Presumed && time.Since(time.UnixMicro(int64(timeline))) <= ownerSilence {
		return waitsForOwner, err
	}
	return inherits, err
}

// latestCatalog returns main, or the interim archive that continues it, and that one's last activity. It
// considers only the timelines before limit, which is math.MaxUint64 for a restore.
func latestCatalog(
	ctx context.Context, opts Options, main *archive.Catalog, limit uint64, log *slog.Logger,
) (latest *archive.Catalog, wrote time.Time, err error) {
	storage := &timedStorage{storage: opts.Storage}
	names, err := storage.List(ctx, interimDir)
	if err != nil {
		return nil, wrote, fmt.Errorf("archive: listing %s: %w", interimDir, err)
	}
	dirs := map[uint64]string{}
	for _, name := range names {
		if dir, _, timeline := parseInterim(name); timeline > 0 && timeline < limit {
			dirs[timeline] = dir
		}
	}
	latest = main
	wrote, err = lastActivity(ctx, storage, main)
	for _, timeline := range slices.Sorted(maps.Keys(dirs)) {
		if err != nil || !mayContinue(timeline, lastSeries(latest), wrote) {
			continue
		}
		interim := archive.New(subdirectory{storage, dirs[timeline]}, archive.Options{Decrypt: opts.Decrypt})
		switch c, openErr := interim.Open(ctx); {
		case errors.Is(openErr, archive.ErrEmpty):
		case openErr != nil:
			err = fmt.Errorf("in the archive's directory %s: %w", dirs[timeline], openErr)
		case !descendsFrom(c.Lineage, main) || losesGroup(latest, c):
			if limit == math.MaxUint64 {
				log.Warn("ignoring interim backups that are incomplete or unrelated", "dir", dirs[timeline])
			}
		default:
			latest = c
			wrote, err = lastActivity(ctx, storage, c)
		}
	}
	return latest, wrote, err
}

// mayContinue reports whether the interim archive of a timeline may have a later state than s, whose owner was
// last active at wrote.
func mayContinue(timeline uint64, s *archive.Series, wrote time.Time) bool {
	switch {
	case timeline == s.Timeline && len(s.Missing) > 0:
		return true // The takeover was interrupted, so only the interim archive may have all groups.
	case timeline <= s.Timeline:
		return false // s has replaced it.
	default:
		// An owner that has written since the restore was alive, so the interim backups are those of a copy.
		return !wroteSince(wrote, timeline)
	}
}

func lastSeries(c *archive.Catalog) *archive.Series { return c.Series[len(c.Series)-1] }

func wroteSince(wrote time.Time, timeline uint64) bool {
	return wrote.After(time.UnixMicro(int64(timeline)))
}

// descendsFrom reports whether a lineage may include an archive's owner.
func descendsFrom(lineage []string, c *archive.Catalog) bool {
	return len(c.Lineage) == 0 || slices.Contains(lineage, c.Lineage[0])
}

// losesGroup reports whether a newer archive has yet to copy a group of an older one. A node that has just
// joined may not know the placed groups, and then doesn't list them as missing.
func losesGroup(older, newer *archive.Catalog) bool {
	s := lastSeries(newer)
	return slices.ContainsFunc(lastSeries(older).Groups, func(g archive.GroupRanges) bool {
		copied := slices.ContainsFunc(s.Groups, func(other archive.GroupRanges) bool { return other.ID == g.ID })
		return !copied && g.Dropped.IsZero() && (g.Placement != nil || slices.Contains(s.Missing, g.Name))
	})
}

// lastActivity returns when a catalog's owner has last finished a backup, or announced a long one.
func lastActivity(ctx context.Context, storage archive.Storage, c *archive.Catalog) (time.Time, error) {
	s := lastSeries(c)
	times := []time.Time{s.Active}
	names, err := storage.List(ctx, fmt.Sprintf("%s/%s-%d", busyDir, cmp.Or(c.Lineage...), s.Timeline))
	for _, name := range names {
		data, err := storage.Get(ctx, name)
		if err != nil {
			return time.Time{}, err
		}
		var f busyFile
		if json.Unmarshal(data, &f) == nil {
			times = append(times, f.Time)
		}
	}
	return slices.MaxFunc(times, time.Time.Compare), err
}

// parseInterim returns the interim archive that a file belongs to. The timeline is 0 for a foreign file.
func parseInterim(name string) (dir, clusterID string, timeline uint64) {
	base, _, _ := strings.Cut(strings.TrimPrefix(name, interimDir+"/"), "/")
	clusterID, number, _ := strings.Cut(base, "-")
	timeline, _ = strconv.ParseUint(number, 10, 64)
	return interimDir + "/" + base + "/", clusterID, timeline
}

// removeInterim removes the interim archives of some clusters. The node's next start removes what is left.
func (a *Archiver) removeInterim(ctx context.Context, clusterIDs []string) {
	names, err := a.storage.List(ctx, interimDir)
	for _, name := range names {
		_, id, timeline := parseInterim(name)
		// A full lineage has lost its oldest IDs.
		isEarlier := timeline > 0 && timeline < uint64(a.host.Node.Timeline())
		forgotten := len(clusterIDs) > identity.MaxAncestors && isEarlier
		if err == nil && (forgotten || slices.Contains(clusterIDs, id)) {
			err = a.storage.Delete(ctx, name)
		}
	}
	if err != nil && ctx.Err() == nil {
		a.log.Warn("could not remove interim backups from the archive", "err", err)
	}
}

// subdirectory is the part of a storage whose names begin with prefix.
type subdirectory struct {
	storage archive.Storage
	prefix  string
}

func (s subdirectory) Put(ctx context.Context, name string, data []byte) error {
	return s.storage.Put(ctx, s.prefix+name, data)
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

func (s subdirectory) Delete(ctx context.Context, name string) error {
	return s.storage.Delete(ctx, s.prefix+name)
}
