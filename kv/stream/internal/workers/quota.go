package workers

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Parked messages could fill a quota so far that no claim can be written to work them off. So they are
// written only together with a reserve, which whoever meets the quota deletes.
const (
	reserveKeys     = 16
	reserveKeyBytes = 256
	// schedulerReserve is the part that orders leave. They may use the rest, so that jobs can be canceled while a
	// quota is full. The scheduler needs space to carry them out, as a quota does not credit a transaction's deletes.
	schedulerReserve = reserveKeys / 2
	// quotaPause is how long nothing is parked after a quota has refused a round.
	quotaPause = 5 * time.Second
)

// freeReserve deletes the reserve if err is due to a quota.
func (c Consumer) freeReserve(ctx context.Context, err error) {
	if errors.Is(err, model.ErrQuota) {
		_, _ = c.DB.DeletePrefix(ctx, c.Keys.key(reserveDir)) // The next refusal repeats it.
	}
}

// keepReserve adds the reserve to a round that parks messages, and lets the next round park more.
func (s *scheduler) keepReserve() {
	if len(s.round.bodies) == 0 {
		return
	}
	s.maxParts = min(2*s.maxParts, roundOps)
	if s.reserved {
		return
	}
	s.reserved = true
	for _, op := range s.Keys.putReserve(reserveKeys) {
		s.round.write(op)
	}
}

// putReserve returns the writes of the first keys of the reserve.
func (k Keys) putReserve(keys uint64) (ops []model.Op) {
	for n := range keys {
		ops = append(ops, model.Put(k.numbered(reserveDir, n), make([]byte, reserveKeyBytes)))
	}
	return ops
}

// writeWithReserve writes ops if the consumer exists, and a number of the reserve's keys fit beside them.
func (c Consumer) writeWithReserve(ctx context.Context, ops []model.Op, keys uint64) error {
	write := model.If(model.Version(c.Keys.key(stateName)).Greater(0)).Then(append(c.Keys.putReserve(keys), ops...)...)
	_, err := c.DB.Txn(once.Request(ctx), write)
	if errors.Is(err, model.ErrQuota) {
		c.freeReserve(ctx, err)
		_, err = c.DB.Txn(once.Request(ctx), write)
	}
	return err
}

// ordersPerRound limits the orders that a round takes, and the canceled jobs that it drops. Each can move a ticket,
// which needs space in a quota.
func (t *term) ordersPerRound() int {
	if t.overQuota != nil {
		return 1
	}
	return duePage
}

// pauseParking handles a refusal by a quota. Meanwhile the messages that need no copy go on.
func (t *term) pauseParking(ctx context.Context, err error) {
	t.overQuota = err
	t.quotaUntil = time.Now().Add(quotaPause)
	t.maxParts = 1
	t.freeReserve(ctx, err)
	t.recordError(ctx, err)
}

func (s *scheduler) canPark() bool {
	return s.overQuota == nil && len(s.round.bodies) < s.maxParts && !s.roundFull()
}
