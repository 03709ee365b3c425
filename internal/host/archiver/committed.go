package archiver

import (
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// withoutManifests hides the manifests, so that a catalog shows the last commit. A newer manifest may belong to a
// writer that has met another one, and is about to withdraw it.
type withoutManifests struct{ withoutInterim }

func (s withoutManifests) List(ctx context.Context, dir string) ([]string, error) {
	if dir == "manifests" {
		return nil, nil
	}
	return s.withoutInterim.List(ctx, dir)
}

// isCommitted reports whether a restored cluster's series is there to stay. A node's record must not claim a backup
// before that, or the next restore would refuse the archive as one that has lost it.
func (a *Archiver) isCommitted(ctx context.Context, timeline uint64) bool {
	c, err := archive.New(withoutManifests{withoutInterim{a.storage}}, archive.Options{}).Open(ctx)
	return err == nil && slices.ContainsFunc(c.Series, func(s *archive.Series) bool { return s.Timeline == timeline })
}
