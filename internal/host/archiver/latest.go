package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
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

// Latest returns the catalog that an automatic restore reads, which may be that of an interim archive. It returns
// nil if nothing was ever archived.
func Latest(ctx context.Context, opts Options, of Owner, log *slog.Logger) (*archive.Catalog, error) {
	storage := &timedStorage{storage: opts.Storage}
	expected := strings.ToLower(of.ClusterID)
	catalog, err := archive.New(storage, archive.Options{Decrypt: opts.Decrypt}).Open(ctx)
	var owner string
	if err == nil {
		owner = cmp.Or(catalog.Lineage...)
		catalog, _, err = latestCatalog(ctx, opts, catalog, math.MaxUint64, log)
	}
	switch {
	case errors.Is(err, archive.ErrEmpty) && expected != "":
		return nil, fmt.Errorf("kv: expected a backup of cluster %s: %w", expected, err)
	case errors.Is(err, archive.ErrEmpty):
		files, err := storage.List(ctx, "data")
		if len(files) > 0 {
			err = errors.New("kv: the archive has data files but no manifest; to start an empty cluster, remove them")
		}
		return nil, err
	case err != nil:
		return nil, err
	}
	if err := of.check(catalog); err != nil {
		return nil, err
	}
	catalog.Lineage = ancestorsWith(catalog.Lineage, owner, expected)
	return catalog, nil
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
