package paging

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"hash"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Hash returns a SHA-256 hash of revision and of all items of view, which must read at that revision. It calls read
// with the number of keys of each page.
func Hash(ctx context.Context, view Store, revision model.Revision, read func(keys int)) ([]byte, error) {
	sum := sha256.New()
	var head [8]byte
	sum.Write(binary.LittleEndian.AppendUint64(head[:0], uint64(revision)))
	opts := model.RangeOptions{MaxBytes: pageBytes}
	for {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		page, err := view.Range(ctx, opts)
		if err != nil {
			return nil, err
		}
		for i := range page.Items {
			hashItem(sum, &page.Items[i])
		}
		read(len(page.Items))
		if !page.More {
			return sum.Sum(nil), nil
		}
		last := page.Items[len(page.Items)-1].Key
		opts.From = append(append([]byte(nil), last...), 0)
	}
}

func hashItem(sum hash.Hash, item *model.Item) {
	var head [6 * 8]byte
	b := head[:0]
	for _, n := range [...]uint64{
		uint64(len(item.Key)), uint64(len(item.Value)),
		uint64(item.CreateRevision), uint64(item.ModRevision), item.Version, uint64(item.Lease),
	} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	sum.Write(b)
	sum.Write(item.Key)
	sum.Write(item.Value)
}
