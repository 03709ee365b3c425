package importer

import (
	"cmp"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// content is the data of an etcd cluster at one revision. Keys and values are in temporary files.
type content struct {
	revision int64
	// history has the fewest puts that leave the keys with their revisions in the same order. A key
	// that was changed after its creation is put twice, both times with its last value.
	history *sorter
	values  *spool
	// leases has the TTLs. Invariant: once the content is read, it has the lease of each key.
	leases map[model.LeaseID]time.Duration
	// leaseKeys counts the keys of each lease that has any.
	leaseKeys map[model.LeaseID]int
	accounts  accounts
	// spooled counts the calls of spool.
	spooled int64
}

// newContent returns an empty content. The caller must close it.
func newContent() (*content, error) {
	values, err := newSpool()
	byRevision := func(a, b change) int {
		return cmp.Or(cmp.Compare(a.revision, b.revision), cmp.Compare(a.sequence, b.sequence))
	}
	return &content{
		revision: 1, history: newSorter(byRevision), values: values,
		leases: map[model.LeaseID]time.Duration{}, leaseKeys: map[model.LeaseID]int{},
	}, err
}

// close discards the keys and values. It may be called again.
func (c *content) close() {
	c.history.close()
	c.values.close()
}

// spool stores the value of an item, and returns its put.
func (c *content) spool(item *mvccpb.KeyValue) (change, error) {
	c.spooled++
	put := change{
		key: item.Key, revision: item.ModRevision, create: item.CreateRevision, lease: item.Lease,
		sequence: c.spooled, offset: c.values.size, size: int64(len(item.Value)),
	}
	return put, c.values.append(item.Value)
}

// add adds the last put of a key. It fails if a store can't hold that.
func (c *content) add(put change) error {
	if err := checkItem(put.key, put.size); err != nil {
		return err
	}
	if id := model.LeaseID(put.lease); id != 0 {
		if c.leaseKeys[id]++; c.leaseKeys[id] > kvlimit.MaxLeaseKeys {
			return fmt.Errorf("lease %x is %w of %d keys", put.lease, model.ErrTooLarge, kvlimit.MaxLeaseKeys)
		}
	}
	if created := put; put.create < put.revision {
		created.revision = put.create
		if err := c.history.add(created); err != nil {
			return err
		}
	}
	return c.history.add(put)
}

// revisions calls do with the puts of each revision of the history. One that is too large for a
// transaction is split.
func (c *content) revisions(do func([]model.Op) error) error {
	if err := c.values.flush(); err != nil {
		return err
	}
	var ops []model.Op
	revision, bytes := int64(0), 0
	for put, err := range c.history.sorted() {
		if err != nil {
			return err
		}
		size := len(put.key) + int(put.size)
		if len(ops) > 0 && (put.revision != revision || len(ops) == kvlimit.MaxOps || bytes+size > txnBytes) {
			if err := do(ops); err != nil {
				return err
			}
			ops, bytes = nil, 0
		}
		value := make([]byte, put.size)
		if _, err := c.values.file.ReadAt(value, put.offset); err != nil {
			return spoolError(err)
		}
		ops = append(ops, model.PutWith(put.key, value, model.PutOptions{Lease: model.LeaseID(put.lease)}))
		revision, bytes = put.revision, bytes+size
	}
	if len(ops) == 0 {
		return nil
	}
	return do(ops)
}

func checkItem(key []byte, valueBytes int64) error {
	if err := model.ValidateKey(key); err != nil {
		return fmt.Errorf("the key that begins with %.60q: %w", key, err)
	}
	if valueBytes > kvlimit.MaxValueBytes {
		return fmt.Errorf("the value of %.256q has %d bytes, %w of %d",
			key, valueBytes, model.ErrTooLarge, kvlimit.MaxValueBytes)
	}
	return nil
}

// byRevision splits events that are sorted by revision into those of each revision.
func byRevision(events []*mvccpb.Event) (revisions [][]*mvccpb.Event) {
	for len(events) > 0 {
		n := 1
		for n < len(events) && events[n].Kv.ModRevision == events[0].Kv.ModRevision {
			n++
		}
		revisions, events = append(revisions, events[:n]), events[n:]
	}
	return revisions
}

// endedTTL is the TTL for a lease that has ended in etcd since one of its keys was read.
const endedTTL = 10 * time.Second

// leaseTTL converts a granted TTL of etcd's, which is 0 for a lease that has ended.
func leaseTTL(seconds int64) time.Duration {
	if seconds <= 0 {
		return endedTTL
	}
	return time.Duration(min(seconds, int64(model.MaxLeaseTTL/time.Second))) * time.Second
}
