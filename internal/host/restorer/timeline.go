package restorer

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/revisions"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// beginStores makes each store begin a new timeline by raising its revision. The node compares the
// clock with the log, and the machine never lowers a revision, so the state need not be loaded.
func beginStores(minimum model.Revision) node.BeginFunc {
	return func(_ node.HeldGroup, now, written time.Time) (node.FirstCommand, error) {
		return RaiseRevision(now, written, 0, minimum)
	}
}

// RaiseRevision returns a store's first command in a new timeline; see revisions.Floor.
func RaiseRevision(now, written time.Time, known, minimum model.Revision) (node.FirstCommand, error) {
	floor, err := revisions.Floor(now, written, known, minimum)
	return node.FirstCommand{Format: kvmachine.FormatRaise, Body: kvmachine.AppendRaise(nil, floor)}, err
}
