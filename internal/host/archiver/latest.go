package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Owner is the cluster whose backups an archive is expected to have.
type Owner struct {
	Cluster string
	// ClusterID, if set, has to be in the archive's lineage.
	ClusterID string
	// TLS has the cluster's secrets, or is nil.
	TLS *secure.Identity
}

// check returns an error if a catalog has another name or ID.
func (o Owner) check(c *archive.Catalog) error {
	switch expected := strings.ToLower(o.ClusterID); {
	case c.Cluster != o.Cluster:
		return fmt.Errorf("%w: its name is %q, not %q", archive.ErrOtherCluster, c.Cluster, o.Cluster)
	case expected != "" && !slices.Contains(c.Lineage, expected):
		return fmt.Errorf("%w: expected %s, found %q", archive.ErrOtherCluster, expected, c.Lineage)
	}
	return nil
}

// readEvidenceOf completes the archive's lineage with the expected ID, if only the claims of its ancestors still have
// that. A restore that doesn't know the ID may have dropped it.
func readEvidenceOf(ctx context.Context, opts Options, o Owner, progress func(archive.Progress)) (*evidence, error) {
	expected := strings.ToLower(o.ClusterID)
	e, err := readEvidenceFrom(ctx, opts, math.MaxUint64, progress)
	if err != nil || e.latest == nil || expected == "" || slices.Contains(e.latest.Lineage, expected) {
		return e, err
	}
	earlier, err := readEvidenceFrom(ctx, opts, 0, nil)
	if err != nil {
		return nil, err
	}
	for _, c := range earlier.claims {
		// A claim has the lineage of the cluster that it replaces.
		if slices.Contains(c.Ancestors, expected) && slices.Contains(e.latest.Lineage, c.Ancestors[0]) {
			e.latest.Lineage = append(slices.Clone(e.latest.Lineage), expected)
			break
		}
	}
	return e, nil
}

// Latest returns the catalog that an automatic restore reads, which may include interim archives. It returns
// nil if nothing was ever archived. The catalog's readers call progress. mayBeCopy is set if the archive has no trace
// of its owner's nodes, so that it would not show them running.
func Latest(
	ctx context.Context, opts Options, of Owner, progress func(archive.Progress),
) (_ *archive.Catalog, mayBeCopy bool, _ error) {
	expected := strings.ToLower(of.ClusterID)
	e, err := readEvidenceOf(ctx, opts, of, progress)
	switch {
	case err != nil:
		return nil, false, err
	case e.latest == nil && expected != "":
		return nil, false, fmt.Errorf("kv: expected a backup of cluster %s: %w", expected, archive.ErrEmpty)
	case e.latest == nil:
		return nil, false, e.checkNeverUsed(ctx, &timedStorage{storage: opts.Storage})
	}
	if err := cmp.Or(e.checkNoLaterBackup(), of.check(e.latest)); err != nil {
		return nil, false, err
	}
	if expected == "" && len(e.latest.Lineage) > 0 {
		// Other programs may expect an ID. Their restores keep that, so in time it is the oldest.
		expected = e.latest.Lineage[len(e.latest.Lineage)-1]
	}
	e.latest.Lineage = ancestorsWith(e.latest.Lineage, ownerOf(e.main).id, expected)
	return e.latest, !e.showsOwner(), nil
}

var errNoManifest = errors.New("kv: the archive has files of an earlier cluster but no manifest; put the lost files " +
	"back, or, to start an empty cluster, remove the rest")

// checkNeverUsed returns an error if an archive without a manifest shows that it has had a backup.
func (e *evidence) checkNeverUsed(ctx context.Context, storage archive.Storage) error {
	for _, dir := range []string{"data", interimDir} {
		if files, err := storage.List(ctx, dir); err != nil {
			return err
		} else if len(files) > 0 {
			return errNoManifest
		}
	}
	if len(e.claims) > 0 {
		return errNoManifest
	}
	for _, rs := range e.clusters {
		if rs.showBackup() {
			return errNoManifest
		}
	}
	return nil
}

// checkNoLaterBackup returns an error if a successor of the owner has taken backups, and they are gone.
func (e *evidence) checkNoLaterBackup() error {
	for k, rs := range e.clusters {
		if k.timeline > e.owner.timeline && !e.claims[k.timeline].Yielded && rs.proveBackup() {
			return fmt.Errorf("kv: the archive has lost the backups of its latest cluster; put them back, or, to "+
				"restore an older state, remove %s", claimName(k.timeline))
		}
	}
	return nil
}

// showBackup reports whether the cluster has had a backup. Release 0.6 does not record that, so its records count.
func (rs records) showBackup() bool {
	for _, r := range rs {
		if !r.Unarchived {
			return true
		}
	}
	return false
}

// proveBackup is like showBackup, but counts the records of release 0.6 only after a clean stop.
func (rs records) proveBackup() bool {
	for _, r := range rs {
		if !r.Unarchived && (r.Listens || rs.haveLeft(nil)) { // Release 0.6 never sets Listens.
			return true
		}
	}
	return false
}

// ancestorsWith shortens a lineage to what a successor can remember, without dropping the needed IDs.
func ancestorsWith(lineage []string, needed ...string) []string {
	lineage = slices.Clone(lineage)
	for i := len(lineage) - 1; i > 0 && len(lineage) > identity.MaxAncestors; i-- {
		if !slices.Contains(needed, lineage[i]) {
			lineage = slices.Delete(lineage, i, i+1)
		}
	}
	return lineage
}

// FirstStore returns the name of the store with the lowest ID, or "" if there is none.
func FirstStore(series *archive.Series) string {
	var first archive.Group
	for _, g := range series.Groups {
		if g.Kind == archive.Store && g.Dropped.IsZero() && (first.Name == "" || g.ID < first.ID) {
			first = g.Group
		}
	}
	return first.Name
}
