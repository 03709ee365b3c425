package kv

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
)

// Hash returns a SHA-256 hash of the view's revision number and of all items in the view. Healthy
// replicas return the same hash for the same revision. The hash covers each item's lease ID. It
// does not cover the state of leases, sessions or users.
func (view *View) Hash(ctx context.Context) ([]byte, error) {
	return paging.Hash(ctx, view, view.Revision(), func(int) {})
}
