package undo

import (
	"bytes"
	"context"
	"encoding/binary"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// notes holds what a trace has found. It is on disk, because a delete can have more keys than fit into memory.
type notes struct{ *replay.Map }

// The first byte of a key in the map says what its value is.
const (
	itemNote    = 'i'
	removalNote = 'r'
	revokeNote  = 'l'
)

func noteKey(kind byte, key []byte) []byte { return append([]byte{kind}, key...) }

// put stores numbers, followed by data.
func (n notes) put(kind byte, key, data []byte, numbers ...uint64) error {
	value := make([]byte, 0, 8*len(numbers)+len(data))
	for _, number := range numbers {
		value = binary.LittleEndian.AppendUint64(value, number)
	}
	return n.Put(noteKey(kind, key), append(value, data...))
}

func numberAt(value []byte, i int) uint64 { return binary.LittleEndian.Uint64(value[8*i:]) }

// removal says how a key went, which has not been written since.
type removal struct {
	revision model.Revision
	// head is the first revision of the user's delete to which revision belongs. It is 0 if the key has expired, or
	// was removed by the upkeep of a table, a worker or a lock.
	head model.Revision
	// at is zero if the log entry was not seen.
	at time.Time
}

func (n notes) putRemoval(key []byte, r removal) error {
	var at uint64
	if !r.at.IsZero() {
		at = uint64(r.at.UnixNano())
	}
	return n.put(removalNote, key, nil, uint64(r.revision), uint64(r.head), at)
}

// removal returns the zero value if none was seen.
func (n notes) removal(key []byte) (r removal, _ error) {
	value, found, err := n.Get(noteKey(removalNote, key))
	if !found || err != nil {
		return r, err
	}
	r = removal{revision: model.Revision(numberAt(value, 0)), head: model.Revision(numberAt(value, 1))}
	if at := numberAt(value, 2); at != 0 {
		r.at = time.Unix(0, int64(at)).UTC()
	}
	return r, nil
}

// revocation is the end of a lease before its deadline.
type revocation struct {
	// revision is the one in which the lease's keys went, if it had any.
	revision model.Revision
	deadline time.Time
}

func leaseKey(id model.LeaseID) []byte { return binary.BigEndian.AppendUint64(nil, uint64(id)) }

func (n notes) putRevocation(id model.LeaseID, r revocation) error {
	return n.put(revokeNote, leaseKey(id), nil, uint64(r.revision), uint64(r.deadline.UnixMilli()))
}

// revocation returns the zero value if none was seen.
func (n notes) revocation(id model.LeaseID) (revocation, error) {
	value, found, err := n.Get(noteKey(revokeNote, leaseKey(id)))
	if !found || err != nil {
		return revocation{}, err
	}
	return revocation{model.Revision(numberAt(value, 0)), time.UnixMilli(int64(numberAt(value, 1)))}, nil
}

func (n notes) putItem(i model.Item) error {
	return n.put(itemNote, i.Key, i.Value, uint64(i.CreateRevision), uint64(i.ModRevision), i.Version, uint64(i.Lease))
}

// Range reads the items like a store, but heeds only From, To, Limit and MaxBytes.
func (n notes) Range(ctx context.Context, opts model.RangeOptions) (page model.RangeResult, _ error) {
	to := []byte{itemNote + 1}
	if len(opts.To) > 0 {
		to = noteKey(itemNote, opts.To)
	}
	size := 0
	err := n.Map.Range(noteKey(itemNote, opts.From), to, func(key, value []byte) bool {
		page.More = (opts.Limit > 0 && len(page.Items) == opts.Limit) || (opts.MaxBytes > 0 && size >= opts.MaxBytes)
		if page.More {
			return false
		}
		size += len(key) + len(value)
		page.Items = append(page.Items, model.Item{
			Key:            bytes.Clone(key[1:]),
			Value:          bytes.Clone(value[4*8:]),
			CreateRevision: model.Revision(numberAt(value, 0)),
			ModRevision:    model.Revision(numberAt(value, 1)),
			Version:        numberAt(value, 2),
			Lease:          model.LeaseID(numberAt(value, 3)),
		})
		return true
	})
	if err != nil {
		return page, err
	}
	return page, ctx.Err()
}
