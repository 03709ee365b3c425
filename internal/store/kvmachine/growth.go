package kvmachine

import (
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// Growth estimates what an entry would add to the memory of a B-tree, in bytes. If the entry has several
// branches, each field is that of the worst one.
type Growth struct {
	// Data is the growth of the current keys, other than those of consumers.
	Data int64
	// Copies is the growth of the messages that workers have copied into keys.
	Copies int64
	// Written is the size of all puts, less that of the deleted keys. A put that replaces a value adds to the
	// history, even if Data is 0. Progress is the same for the keys of consumers.
	Written, Progress int64
	// Records is the growth of the leases and streams, which take memory with any engine. It leaves out those that
	// a store needs to keep working while it is full; see freeRecords and freeTTL.
	Records int64
	// ShortLeases is the same for leases of at most freeTTL, which are refused later than other records.
	ShortLeases int64
}

const (
	// freeRecords is the memory that a store's leases and streams may always take. The reserve for buffers covers it.
	freeRecords = 2 << 20
	// Up to freeLeases leases with a TTL of at most freeTTL are always granted. Clients need such a lease to delete
	// data, and workers to finish jobs.
	freeTTL    = time.Minute
	freeLeases = 10_000
)

// HasManyRecords reports whether Growth.Records can be above 0. Safe from any goroutine.
func HasManyRecords(m *Machine) bool { return m.metered.records.Load() > freeRecords }

// GrowthOf estimates an entry's effect on m's current state. It is zero for a malformed entry, which is refused
// when it is applied. Safe from any goroutine.
func GrowthOf(m *Machine, entry []byte) Growth {
	var c command
	if c.decode(entry, math.MaxUint32) != nil {
		return Growth{}
	}
	switch c.kind {
	case commandGrant:
		switch {
		case !HasManyRecords(m):
		case milliseconds(c.number) > freeTTL:
			return Growth{Records: leaseBytes}
		case m.leases.short.Load() >= freeLeases:
			return Growth{ShortLeases: leaseBytes}
		}
	case commandPut:
		return m.growth([]model.Op{c.op})
	case commandTxn:
		return m.growth([]model.Op{model.Nested(c.txn)})
	}
	return Growth{}
}

func (m *Machine) growth(ops []model.Op) (sum Growth) {
	for i := range ops {
		switch op := &ops[i]; op.Kind {
		case model.OpTxn:
			a, b := m.growth(op.Txn.Success), m.growth(op.Txn.Failure)
			sum.addWorse(a, b, len(op.Txn.Compares) == 0)
		case model.OpPut, model.OpAdd:
			before, leased := m.footprint(op.Key)
			after := btree.Footprint(len(op.Key), len(op.Value))
			if before > 0 && (op.KeepValue || op.Kind == model.OpAdd) {
				after = before
			}
			grown := after - before
			if !op.KeepLease && op.Kind != model.OpAdd {
				grown += leaseFootprint(op.Key, op.Lease) - leased
			}
			sum.add(op.Key, grown, after)
		case model.OpAppend, model.OpSetRetention:
			if view, err := Stream(m, op.Stream); err == nil && view.Info.Generation == 0 && HasManyRecords(m) {
				sum.Records += streamBytes
			}
		case model.OpDelete:
			before, leased := m.footprint(op.Key)
			sum.add(op.Key, -before-leased, -before)
		case model.OpDeleteRange:
			m.creditRange(&sum, &op.Range)
		}
	}
	return sum
}

// addWorse adds the worse of a transaction's branches.
func (g *Growth) addWorse(success, failure Growth, succeeds bool) {
	if succeeds {
		failure = success
	}
	g.Data += max(success.Data, failure.Data)
	g.Copies += max(success.Copies, failure.Copies)
	g.Written += max(success.Written, failure.Written)
	g.Records += max(success.Records, failure.Records)
	g.Progress += max(success.Progress, failure.Progress)
}

func (g *Growth) add(key []byte, grown, written int64) {
	if !consumerkeys.Has(key) {
		g.Data += grown
		g.Written += written
		return
	}
	g.Progress += written
	if consumerkeys.IsBody(key) {
		g.Copies += grown
	}
}

// footprint returns the memory of a key's current value and its leaseFootprint, or zeros if it has no value or
// can't be read.
func (m *Machine) footprint(key []byte) (value, leased int64) {
	found, err := m.Get(key, model.Latest)
	if err != nil || found.Item.Version == 0 {
		return 0, 0
	}
	return btree.Footprint(len(key), len(found.Item.Value)), leaseFootprint(key, found.Item.Lease)
}

// leaseFootprint returns what a lease adds to the memory of a key: a binding, and an attribute of about twice that.
func leaseFootprint(key []byte, id model.LeaseID) int64 {
	if id == 0 {
		return 0
	}
	return 3 * bindingMemory(len(key))
}

// creditedKeys limits how many keys of a deleted range are set off against the puts of its entry.
const creditedKeys = 1024

func (m *Machine) creditRange(sum *Growth, span *model.RangeOptions) {
	from, to := span.Bounds()
	if isEmpty(from, to) {
		return
	}
	view, err := m.view(model.Latest)
	if err != nil {
		return
	}
	defer m.open.RUnlock()
	defer func() { _ = view.Close() }()
	left := creditedKeys
	// After an error the credit is too low, which is safe.
	_ = view.Range(statemachine.RangeOptions{From: from, To: to}, func(item statemachine.Item) bool {
		size := btree.Footprint(len(item.Key), len(item.Value))
		sum.add(item.Key, -size-leaseFootprint(item.Key, model.LeaseID(item.Lease)), -size)
		left--
		return left > 0
	})
}
