package kv

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"hash"
)

// hashPageBytes is how much of the state is read at a time.
const hashPageBytes = 1 << 20

// Hash returns a SHA-256 hash of the view's revision number and of all items in the view. Healthy
// replicas return the same hash for the same revision. The hash covers each item's lease ID. It
// does not cover the state of leases, sessions or users.
func (view *View) Hash(ctx context.Context) ([]byte, error) {
	sum := sha256.New()
	var head [8]byte
	sum.Write(binary.LittleEndian.AppendUint64(head[:0], uint64(view.Revision())))
	opts := RangeOptions{MaxBytes: hashPageBytes}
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
		if !page.More {
			return sum.Sum(nil), nil
		}
		last := page.Items[len(page.Items)-1].Key
		opts.From = append(append([]byte(nil), last...), 0)
	}
}

func hashItem(sum hash.Hash, item *Item) {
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
