package pebble

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/maphash"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The lease index lists the current keys of each lease, so that a store need not hold them in memory. A batch changes
// it together with the keys. It is not in snapshots, and releases up to 0.5 change keys without it. So it must not be
// read before SyncLeaseIndex has checked it.

// appendLeaseKey appends the key of a record of the lease index, as heldLeases has it.
func appendLeaseKey(dst []byte, lease uint64, key []byte) []byte {
	return append(binary.BigEndian.AppendUint64(dst, lease), key...)
}

// appendLeaseRecord appends the same key as Pebble has it.
func (ns namespace) appendLeaseRecord(dst []byte, lease uint64, key []byte) []byte {
	return append(appendLeaseKey(append(append(dst, ns...), tableLeases), lease, key), 0)
}

// indexLease moves a key from one lease to another. 0 means no lease.
func (b *batch) indexLease(key []byte, from, to uint64) error {
	if from == to {
		return nil
	}
	if from != 0 {
		b.scratch = appendLeaseKey(b.scratch[:0], from, key)
		if err := b.setUnversioned(heldLeases, b.scratch, nil); err != nil {
			return err
		}
	}
	if to == 0 {
		return nil
	}
	b.scratch = appendLeaseKey(b.scratch[:0], to, key)
	return b.setUnversioned(heldLeases, b.scratch, []byte{})
}

// LeaseOf returns the lease of a key, or 0. Unlike Get, it reads the disk only if a write of the key would.
func (b *batch) LeaseOf(key []byte) (uint64, error) {
	if b.err != nil {
		return 0, b.err
	}
	if latest := (keyHead{}); b.remembered(b.keyOf(key), &latest) {
		return latest.lease, nil
	}
	ev, err := b.read(func() (statemachine.Event, error) { return b.points.get(key, newest) })
	return ev.Item.Lease, err
}

// LeaseKeys is like that of a view, and so leaves out the writes of this batch. It waits while Pebble is temporarily
// unreadable.
func (b *batch) LeaseKeys(lease uint64, from []byte, fn func(key []byte) bool) error {
	if b.err != nil {
		return b.err
	}
	e := b.engine
	if err := e.enter(); err != nil {
		return b.fail(err)
	}
	defer e.store.leave()
	next := bytes.Clone(from) // after the keys passed to fn
	more := true
	return b.fail(e.store.health.retryRead(func() error {
		if !more { // Only the end of the scan has failed.
			return nil
		}
		return e.leaseKeys(lease, next, func(key []byte) bool {
			next = append(append(next[:0], key...), 0)
			more = fn(key)
			return more
		})
	}))
}

// LeaseKeys calls fn for a lease's keys from a key on, in order, until fn returns false. They are those of one commit,
// which is at least as new as the view. A key is valid until fn returns.
func (v *view) LeaseKeys(lease uint64, from []byte, fn func(key []byte) bool) error {
	if err := v.enter(); err != nil {
		return err
	}
	defer v.leave()
	return v.engine.leaseKeys(lease, from, fn)
}

// leaseKeys is LeaseKeys at the last commit.
func (e *Engine) leaseKeys(lease uint64, from []byte, fn func(key []byte) bool) error {
	left := keyRange{from: appendLeaseKey(nil, lease, from)}
	if next := lease + 1; next != 0 {
		left.to = appendLeaseKey(nil, next, nil)
	}
	c := e.held.openCut(false)
	var held []heldKey
	var err error
	for more := true; more && left.from != nil && err == nil; {
		part := left
		held, left.from = e.held.collect(held[:0], heldLeases, left, false, heldBound{newest, c.versions}, maxHeldKeys)
		if left.from != nil {
			part.to = left.from
		}
		more, err = e.mergeLeaseKeys(c, part, held, fn)
	}
	return e.store.health.check(cmp.Or(err, e.held.closeCut(c)))
}

// mergeLeaseKeys visits a part of the lease index, whose held records take precedence over Pebble's. It reports
// whether fn wants more.
func (e *Engine) mergeLeaseKeys(c *cut, part keyRange, held []heldKey, fn func(key []byte) bool) (bool, error) {
	opts := pebble.IterOptions{
		LowerBound: e.ns.appendUnversionedKey(nil, heldLeases, part.from), UpperBound: e.ns.table(tableLeases + 1),
	}
	if part.to != nil {
		opts.UpperBound = e.ns.appendUnversionedKey(nil, heldLeases, part.to)
	}
	iter, err := e.held.iterate(c, &opts)
	if err != nil {
		return false, err
	}
	more := true
	for iter.First(); more && iter.Error() == nil && (iter.Valid() || len(held) > 0); {
		var stored []byte
		if iter.Valid() {
			stored = iter.Key()[len(e.ns)+1 : len(iter.Key())-1]
		}
		if len(held) == 0 || (stored != nil && bytes.Compare(stored, held[0].key) < 0) {
			more = fn(stored[8:])
			iter.Next()
			continue
		}
		more = held[0].flags.deleted() || fn(held[0].key[8:])
		if bytes.Equal(stored, held[0].key) {
			iter.Next()
		}
		held = held[1:]
	}
	return more, iter.Close()
}

// visitRecords calls fn for the keys that Pebble has in [lower, upper), until fn returns false.
func (e *Engine) visitRecords(lower, upper []byte, fn func(record []byte) bool) error {
	iter, err := e.store.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return e.store.health.check(err)
	}
	for ok := iter.First(); ok && fn(iter.Key()); {
		ok = iter.Next()
	}
	return e.store.health.check(iter.Close())
}

// leasedKeys calls fn for every key that has a lease, in any order, until fn returns false.
type leasedKeys = func(fn func(lease uint64, key []byte) bool) error

// SyncLeaseIndex rebuilds the lease index, unless it has exactly the given keys. It compares the contents, so an
// interrupted rebuild needs no marker. On a full disk, it returns ErrNoSpace instead of waiting. Call it on the
// goroutine that writes to the engine, while no batch is open.
func (v *view) SyncLeaseIndex(all leasedKeys) error {
	e := v.engine
	if err := e.enter(); err != nil {
		return err
	}
	defer e.store.leave()
	if err := e.foldUpTo(allCommits, e.store.health.closing); err != nil {
		return err
	}
	var want, have uint64 // sums of hashes, since the orders differ
	var size uint64
	var scratch []byte
	seed := maphash.MakeSeed()
	err := all(func(lease uint64, key []byte) bool {
		scratch = e.ns.appendLeaseRecord(scratch[:0], lease, key)
		want += maphash.Bytes(seed, scratch)
		size += uint64(len(scratch))
		return true
	})
	if err != nil {
		return err
	}
	lower, upper := e.ns.table(tableLeases), e.ns.table(tableLeases+1)
	err = e.visitRecords(lower, upper, func(record []byte) bool {
		have += maphash.Bytes(seed, record)
		return true
	})
	if err != nil || have == want {
		return err
	}
	// Records that can't be flushed would block all later commits, including the deletes that free space.
	files := e.store.files
	need := 2 * size // Compaction copies them.
	if usage, err := files.disk.GetDiskUsage(files.dir); err == nil && usage.AvailBytes < need {
		return fmt.Errorf("%w: %s has %d bytes free, and the index of leases needs %d",
			ErrNoSpace, files.dir, usage.AvailBytes, need)
	}
	if have != 0 {
		if err := e.store.db.DeleteRange(lower, upper, pebble.NoSync); err != nil {
			return e.store.health.check(err)
		}
	}
	return e.fillLeaseIndex(all)
}

// fillLeaseIndex adds keys to the lease index, in batches like those of a restore.
func (e *Engine) fillLeaseIndex(all leasedKeys) error {
	size := e.store.memTableBytes
	r := restore{engine: e, writes: e.store.db.NewBatch(pebble.WithMaxRetainedSizeBytes(2 * size))}
	var failed error
	err := all(func(lease uint64, key []byte) bool {
		r.scratch = e.ns.appendLeaseRecord(r.scratch[:0], lease, key)
		failed = r.writes.Set(r.scratch, nil, nil)
		if failed == nil && r.writes.Len() >= size/2 {
			failed = r.commit(r.writes)
		}
		return failed == nil
	})
	if err := cmp.Or(failed, err); err != nil {
		return err
	}
	return r.commit(r.writes)
}
