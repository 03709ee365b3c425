package server

import (
	"context"
	"strconv"

	"github.com/ledgerkv/ledgerkv/kv"
)

const (
	// promotionKey is the store key that counts the group's promotions and other recoveries.
	promotionKey = "promotions"
	// promotionOffsets is the range of offsets that a queue has between two promotions. Consumers
	// may have received more from the lost master than the slave did, and would skip new messages
	// that reused those offsets.
	promotionOffsets = 1_000_000_000_000
)

// countPromotion counts a promotion if this is the first master since a recovery, and loads the
// count. It must precede progress.claim.
func (m *master) countPromotion(ctx context.Context) error {
	count, err := savedNumber(ctx, m.store, promotionKey, kv.Linearizable)
	if err != nil && !isNotFound(err) {
		return err
	}
	m.promotions = count
	timeline := m.store.Host().Node().Timeline()
	if timeline == 0 {
		return nil
	}
	key := []byte(masterKey)
	_, err = m.store.Txn(ctx, kv.If(kv.Value(key).Greater([]byte(masterName(timeline-1)))).Else(
		kv.Put(key, []byte(masterName(timeline))),
		kv.Put([]byte(promotionKey), strconv.AppendInt(nil, count+1, 10)),
	))
	if err != nil {
		return err
	}
	m.promotions, err = savedNumber(ctx, m.store, promotionKey, kv.Linearizable)
	if err != nil && !isNotFound(err) {
		return err
	}
	m.era = m.promotions
	return nil
}
