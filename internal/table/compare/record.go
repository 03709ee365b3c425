package compare

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// maxComparedBuilds is how many builds an index remembers. One that it has forgotten compares the rows again.
const maxComparedBuilds = 16

// comparedBuild says how far a build has compared an index. The store has a list of them, the latest last. That is
// among the index's own keys, so it is dropped and restored along with the entries that it describes.
type comparedBuild struct {
	Build string `json:"build"`
	Next  []byte `json:"next,omitempty"`
	Rows  int    `json:"rows"`
	Done  bool   `json:"done,omitempty"`
}

// programID identifies the index's function. One executable can declare an index several times, as a test of a rollout
// does.
func (c *comparer) programID() string {
	sum := sha256.Sum256([]byte(c.table.schema.BuildID() + "/" + c.index.Function))
	return fmt.Sprintf("%x", sum[:12])
}

func readComparedBuilds(from source.Source, keys tablecatalog.Layout) (builds []comparedBuild, _ error) {
	item, found, err := from.Get(keys.Compared())
	if !found || json.Unmarshal(item.Value, &builds) != nil { // A damaged list only costs another comparison.
		return nil, err
	}
	return builds, nil
}

// readRecord returns the position that this build has reached, in any process.
func (c *comparer) readRecord(from source.Source) (tablecatalog.Progress, error) {
	builds, err := readComparedBuilds(from, c.keys())
	for _, b := range builds {
		if b.Build == c.programID() {
			return tablecatalog.Progress{Next: b.Next, Rows: b.Rows, Done: b.Done}, nil
		}
	}
	return tablecatalog.Progress{}, err
}

// writeRecord stores a position, unless another process of this build is ahead.
func (c *comparer) writeRecord(ctx context.Context, at tablecatalog.Progress) error {
	own := comparedBuild{Build: c.programID(), Rows: at.Rows, Done: at.Done}
	if !at.Done {
		own.Next = at.Next
	}
	return source.Maintain(ctx, c.db, func(tx *txn.Tx) error {
		if err := c.checkIndex(source.In(tx)); err != nil {
			return err
		}
		builds, err := readComparedBuilds(source.In(tx), c.keys())
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(builds, func(b comparedBuild) bool { return b.Build == own.Build }); i >= 0 {
			if builds[i].Done || (!own.Done && builds[i].Rows >= own.Rows) {
				return nil
			}
			builds = slices.Delete(builds, i, i+1)
		}
		builds = append(builds[max(0, len(builds)+1-maxComparedBuilds):], own)
		data, err := json.Marshal(builds)
		tx.Put(c.keys().Compared(), data)
		return err
	})
}
