package workers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const (
	// maxOrders limits the keys in each of cancelDir and hurryDir, which the scheduler holds in memory.
	maxOrders = 16384
	// ordersPerWrite keeps a transaction within the smallest entry, and within the reserve; see writeOrders.
	ordersPerWrite = reserveKeys - schedulerReserve - 1
)

// hasInstances reports whether any instance is running.
func (c Consumer) hasInstances(ctx context.Context) (bool, error) {
	members, err := c.DB.Range(ctx, model.RangeOptions{Prefix: c.Keys.key(memberDir), KeysOnly: true})
	return len(members.Items) > 0, err
}

// SetPaused keeps the scheduler from assigning jobs, or lets it go on. The scheduler's commits compare the key, so no
// job is assigned once it is written.
func (c Consumer) SetPaused(ctx context.Context, paused bool) error {
	if _, err := c.view(ctx); err != nil {
		return err
	}
	key := c.Keys.key(pausedName)
	return txn.Update(ctx, c.DB, func(tx *txn.Tx) error {
		tx.Require(model.Version(c.Keys.key(stateName)).Greater(0))
		_, err := tx.Get(key) // Any error but ErrNotFound fails tx.
		switch {
		case paused == (err == nil):
			return nil
		case paused:
			tx.Put(key, nil)
		default:
			tx.Delete(key)
		}
		tx.Put(c.Keys.key(wakeName), nil)
		return nil
	})
}

// locate returns an order for each of the offsets that has an unfinished job. It reads tickets until it has found all.
func (v view) locate(ctx context.Context, offsets []uint64) (map[uint64]order, error) {
	found := map[uint64]order{}
	wanted := map[uint64]bool{}
	for _, offset := range offsets {
		exists := v.stream.Generation == v.state.Generation && v.stream.First <= offset && offset < v.stream.Next
		if exists && v.state.inStream(v.state.Generation, offset) {
			found[offset] = order{Generation: v.state.Generation}
		} else {
			wanted[offset] = true
		}
	}
	for _, dir := range []string{dueDir, laneDir} {
		if len(wanted) == 0 {
			break
		}
		for p, err := range v.tickets(ctx, dir) {
			if err != nil {
				return nil, err
			}
			if wanted[p.Offset] {
				found[p.Offset] = order{ID: p.ID, At: p.at}
				delete(wanted, p.Offset)
			}
			if len(wanted) == 0 {
				break
			}
		}
	}
	return found, nil
}

// missingJobs returns the error of a call that has acted on the jobs in found, or nil if those are all.
func missingJobs(offsets []uint64, found map[uint64]order, done string) error {
	missing := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(offsets))), func(offset uint64) bool {
		_, ok := found[offset]
		return ok
	})
	return partlyDone("unfinished job at offset", missing, done, len(found))
}

// partlyDone returns an error that names what is missing and counts the others, or nil if nothing is missing.
func partlyDone(what string, missing []uint64, done string, others int) error {
	const maxNamed = 20
	if len(missing) == 0 {
		return nil
	}
	names := fmt.Sprint(missing[0])
	for _, n := range missing[1:min(len(missing), maxNamed)] {
		names += fmt.Sprintf(", %d", n)
	}
	if len(missing) > maxNamed {
		names += fmt.Sprintf(" and %d more", len(missing)-maxNamed)
	}
	return fmt.Errorf("stream: %s %s: %w; %s %d of %d",
		what, names, model.ErrNotFound, done, others, others+len(missing))
}

// RetryNow makes the parked jobs at the offsets due.
func (c Consumer) RetryNow(ctx context.Context, offsets []uint64) error {
	v, err := c.view(ctx)
	if err != nil {
		return err
	}
	found, err := v.locate(ctx, offsets)
	if err != nil {
		return err
	}
	missing := missingJobs(offsets, found, "retried")
	if err := v.checkNoneAwaitsParking(ctx, found); err != nil {
		return err
	}
	maps.DeleteFunc(found, func(_ uint64, o order) bool { return !o.isInDueDir() })
	running, err := c.hasInstances(ctx)
	if err != nil {
		return err
	}
	if _, err := v.writeOrders(ctx, hurryDir, found, running); err != nil {
		return err
	}
	return missing
}

// checkNoneAwaitsParking fails if one of the jobs has a delay that an order can't end, because it has no ticket yet.
func (v view) checkNoneAwaitsParking(ctx context.Context, found map[uint64]order) error {
	offsets := slices.Sorted(maps.Keys(found))
	offsets = slices.DeleteFunc(offsets, func(offset uint64) bool { return found[offset].ID != 0 })
	for chunk := range slices.Chunk(offsets, deadPage) {
		messages, err := v.readOffsets(ctx, v.revision, v.state.Generation, chunk)
		if err != nil {
			return err
		}
		for offset, m := range messages {
			if due, _ := dueTime(m); due > time.Now().UnixMicro() {
				return fmt.Errorf("stream: the workers have not reached the delayed job at offset %d; "+
					"nothing was changed, so try again when they have", offset)
			}
		}
	}
	return nil
}

// Cancel has the jobs at the offsets dropped. If instances are running, it waits until the scheduler has accepted
// that. Otherwise no job can move, so the next scheduler will.
func (c Consumer) Cancel(ctx context.Context, offsets []uint64) error {
	var missing error
	for pass := 0; ; pass++ {
		v, err := c.view(ctx)
		if err != nil {
			return err
		}
		found, err := v.locate(ctx, offsets)
		if err != nil {
			return err
		}
		if pass == 0 {
			missing = missingJobs(offsets, found, "canceled")
		}
		stored, err := v.cancellations(ctx)
		if err != nil {
			return err
		}
		if err := omitCanceled(found, stored); err != nil {
			return err
		}
		if len(found) == 0 {
			return missing
		}
		offsets = slices.Sorted(maps.Keys(found))
		running, err := c.hasInstances(ctx)
		if err != nil {
			return err
		}
		written, err := v.writeOrders(ctx, cancelDir, found, running)
		// A quota's error says that the lower offsets are canceled, but the scheduler may still reject their orders.
		unconfirmed := written > 0 && errors.Is(err, model.ErrQuota)
		if err != nil && !unconfirmed {
			return err
		}
		if !running && c.isDormant(ctx, v) {
			return cmp.Or(err, missing)
		}
		if err := c.awaitScheduler(ctx, offsets, pass); err != nil {
			return err
		}
	}
}

// omitCanceled removes the jobs from found whose cancellation is stored and accepted. After a reset, a parked job can
// share its offset with another job. An offset has only one order, so the second job can't be canceled meanwhile.
func omitCanceled(found, stored map[uint64]order) error {
	for offset, o := range found {
		switch old := stored[offset]; {
		case !old.Accepted:
		case old.ID == o.ID && old.Generation == o.Generation:
			delete(found, offset)
		case old.ID != 0:
			return fmt.Errorf("stream: a job from before a reset has offset %d too, and is canceled; "+
				"try again when the workers have dropped it", offset)
		}
	}
	return nil
}

// isDormant reports whether no instance is running, and no scheduler has committed since a view was read. The next
// scheduler then loads the orders that were written before the call, and finds their jobs where the view has them.
func (c Consumer) isDormant(ctx context.Context, v view) bool {
	if running, err := c.hasInstances(ctx); running || err != nil {
		return false
	}
	item, err := c.DB.Get(ctx, c.Keys.key(recordName))
	return err == nil && item.ModRevision <= v.revision
}

// awaitScheduler waits until the scheduler has accepted or deleted the orders to cancel, or no instance is running.
func (c Consumer) awaitScheduler(ctx context.Context, offsets []uint64, pauses int) error {
	keys := make([][]byte, len(offsets))
	for i, offset := range offsets {
		keys[i] = c.Keys.numbered(cancelDir, offset)
	}
	unread := func(item model.Item) bool {
		var o order
		return decode(item.Key, item.Value, &o) == nil && !o.Accepted
	}
	for ; ; pauses++ {
		if err := once.Pause(ctx, pauses); err != nil {
			return fmt.Errorf("%w: the workers have not confirmed the cancellation: %w", once.ErrUncertain, err)
		}
		running, err := c.hasInstances(ctx)
		if err != nil {
			return err
		}
		items, err := c.getAll(ctx, 0, keys)
		if err != nil || !running || !slices.ContainsFunc(items, unread) {
			return err
		}
	}
}

// writeOrders writes orders from the lowest offset on, and returns how many it has written. running is the result of
// hasInstances.
//
// A batch leaves space in a quota for one more order, which only the first job of a key may use. The canceled jobs
// behind that job keep their orders until it is gone, so they could otherwise fill the quota for good.
func (v view) writeOrders(ctx context.Context, dir string, all map[uint64]order, running bool) (written int, _ error) {
	pending, err := v.DB.Range(ctx, model.RangeOptions{Prefix: v.Keys.key(dir), CountOnly: true})
	if err != nil {
		return 0, err
	}
	if pending.Count+len(all) > maxOrders {
		return 0, &model.InvalidError{Field: "offsets", Problem: fmt.Sprintf(
			"expected at most %d jobs, since the workers have yet to act on %d others, found %d",
			max(0, maxOrders-pending.Count), pending.Count, len(all))}
	}
	offsets := slices.Sorted(maps.Keys(all))
	var puts []model.Op
	for _, offset := range offsets {
		key := v.Keys.numbered(dir, offset)
		o := all[offset]
		put := model.Put(key, encode(&o))
		// A running scheduler may be about to rewrite or delete an existing order, so that stays. Otherwise it
		// is replaced, because its job may have moved before the last scheduler stopped.
		if running {
			put = model.Nested(model.If(model.Version(key).Equals(0)).Then(put))
		}
		puts = append(puts, put)
	}
	for batch := range slices.Chunk(puts, ordersPerWrite) {
		if err = v.writeWithReserve(ctx, batch, schedulerReserve+1); err != nil {
			break
		}
		written += len(batch)
	}
	if written == 0 && errors.Is(err, model.ErrQuota) {
		first, err := v.isFirstOfItsKey(ctx, offsets[0], all[offsets[0]])
		if err != nil {
			return 0, err
		}
		if first {
			if err := v.writeWithReserve(ctx, puts[:1], schedulerReserve); err != nil {
				return 0, stoppedAt(offsets[0], err)
			}
			written = 1
		}
	}
	if written < len(offsets) {
		return written, stoppedAt(offsets[written], err)
	}
	return written, nil
}

func stoppedAt(offset uint64, cause error) error {
	return fmt.Errorf("stream: at the job with offset %d, after all lower ones: %w", offset, cause)
}

// isFirstOfItsKey reports whether a job is known to wait for no other job.
func (v view) isFirstOfItsKey(ctx context.Context, offset uint64, o order) (bool, error) {
	if o.isInDueDir() {
		tickets, err := v.getAll(ctx, v.revision, [][]byte{v.Keys.key(o.At)})
		if err != nil {
			return false, err
		}
		var t ticket
		err = decode(tickets[0].Key, tickets[0].Value, &t)
		return t.Lane == "" || !t.Outside, err // A delayed job has yet to join the queue of its key.
	}
	if o.ID == 0 && offset == v.state.low() && v.state.Lanes == 0 {
		return true, nil
	}
	for item, err := range v.all(ctx, claimsDir) {
		if err != nil {
			return false, err
		}
		list, err := decodeClaims(item.Key, item.Value)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(list.Claims, func(c claim) bool { return c.Offset == offset && c.ID == o.ID }) {
			return true, nil
		}
	}
	return false, nil
}
