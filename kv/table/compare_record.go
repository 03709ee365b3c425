package table

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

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

// build identifies the index's function. One executable can declare an index several times, as a test of a rollout does.
func (c *comparer) build() string {
	sum := sha256.Sum256([]byte(c.table.buildID() + "/" + c.index.function))
	return fmt.Sprintf("%x", sum[:12])
}

func readComparedBuilds(from source, keys indexKeys) (builds []comparedBuild, _ error) {
	item, found, err := from.get(keys.Compared())
	if !found || json.Unmarshal(item.Value, &builds) != nil { // A damaged list only costs another comparison.
		return nil, err
	}
	return builds, nil
}

// readRecord returns the position that this build has reached, in any process.
func (c *comparer) readRecord(from source) (progress, error) {
	builds, err := readComparedBuilds(from, c.keys())
	for _, b := range builds {
		if b.Build == c.build() {
			return progress{Next: b.Next, Rows: b.Rows, Done: b.Done}, nil
		}
	}
	return progress{}, err
}

// writeRecord stores a position, unless another process of this build is ahead.
func (c *comparer) writeRecord(ctx context.Context, at progress) error {
	own := comparedBuild{Build: c.build(), Rows: at.Rows, Done: at.Done}
	if !at.Done {
		own.Next = at.Next
	}
	return maintain(ctx, c.db, func(tx *txn.Tx) error {
		if err := c.checkIndex(inTx{tx}); err != nil {
			return err
		}
		builds, err := readComparedBuilds(inTx{tx}, c.keys())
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
