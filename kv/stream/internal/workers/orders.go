package workers

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// order asks the scheduler to make a job due, and in cancelDir also to drop it instead of running it. Its key ends
// with the job's offset.
//
// Only the scheduler changes jobs, so others write an order, which says where they have seen the job. The scheduler
// deletes an order whose job has moved, and the writer looks again. It accepts an order to cancel, and deletes that
// when it drops the job.
type order struct {
	// ID is that of a parked job, and At the name of its ticket. Any other job is in the stream's Generation.
	ID         uint64 `msgpack:",omitempty"`
	At         string `msgpack:",omitempty"`
	Generation uint64
	Accepted   bool `msgpack:",omitempty"`
}

// isInDueDir reports whether the job is parked, and is not in the queue of its key.
func (o order) isInDueDir() bool { return strings.HasPrefix(o.At, dueDir) }

// orders is the scheduler's state of the keys in cancelDir and hurryDir.
type orders struct {
	// unread has the keys that takeOrders has yet to examine. loadOrders has read those up to the revision loadedAt.
	unread   []model.Item
	loadedAt model.Revision
	// canceled has the accepted orders, by offset.
	canceled map[uint64]order
}

// loadOrders reads the orders after the record, so that the first commit fails if a predecessor has changed one since.
func (s *scheduler) loadOrders(ctx context.Context) error {
	s.orders = orders{loadedAt: s.seen, canceled: map[uint64]order{}}
	for _, dir := range []string{cancelDir, hurryDir} {
		opts := model.RangeOptions{Prefix: s.Keys.key(dir), Revision: s.seen, Level: model.AtLeastRevision(s.seen)}
		for item, err := range coord.All(ctx, s.DB, opts) {
			if err != nil {
				return err
			}
			var o order
			if decode(item.Key, item.Value, &o) != nil || !o.Accepted {
				s.orders.unread = append(s.orders.unread, item)
				continue
			}
			_, offset := s.Keys.parse(item.Key)
			if o.ID != 0 || s.state.inStream(o.Generation, offset) {
				s.orders.canceled[offset] = o
			} else { // A reset or a gap has passed the job.
				s.orders.unread = append(s.orders.unread, item)
			}
		}
	}
	return nil
}

// observeOrder ignores what the scheduler has loaded or written itself, since its memory is ahead of that.
func (s *scheduler) observeOrder(item model.Item) {
	var o order
	_ = decode(item.Key, item.Value, &o) // takeOrders deletes a damaged order.
	if item.ModRevision > s.orders.loadedAt && !o.Accepted {
		s.orders.unread = append(s.orders.unread, item)
	}
}

// takeOrders examines new orders. REQUIRES: the round has changed no ticket.
func (s *scheduler) takeOrders(ctx context.Context) error {
	if len(s.orders.unread) == 0 {
		return nil
	}
	batch := s.orders.unread[:min(len(s.orders.unread), s.ordersPerRound())]
	all := make([]order, len(batch))
	keys := make([][]byte, len(batch))
	for i, item := range batch {
		if decode(item.Key, item.Value, &all[i]) != nil {
			all[i] = order{}
		}
		keys[i] = s.Keys.key(all[i].At)
	}
	tickets, err := s.getAll(ctx, s.seen, keys)
	if err != nil {
		return err
	}
	generation := s.state.Generation
	if generation == 0 { // The stream may have been created, although no page of it has arrived.
		info, err := s.streamInfo(ctx)
		if err != nil {
			return err
		}
		generation = info.Generation
	}
	for i := 0; i < len(batch) && !s.roundFull(); i++ {
		s.orders.unread = s.orders.unread[1:]
		dir, offset := s.Keys.parse(batch[i].Key)
		outdated := all[i].ID == 0 && all[i].Generation != generation
		found := !outdated && s.hurry(offset, all[i], tickets[i])
		if found && dir == cancelDir {
			s.acceptCancellation(offset, all[i])
		} else {
			s.round.write(model.Delete(batch[i].Key))
		}
	}
	s.withdrawCanceled()
	return nil
}

// hurry makes the job of an order due, and reports whether it has found the job. stored is the key that o.At names.
func (s *scheduler) hurry(offset uint64, o order, stored model.Item) (found bool) {
	if o.ID == 0 {
		_, inWindow := slices.BinarySearchFunc(s.window, offset, func(j *job, offset uint64) int {
			return cmp.Compare(j.Offset, offset)
		})
		return inWindow || offset >= s.state.Next
	}
	if j := s.loaded[o.ID]; j != nil {
		j.DueAt = time.Time{} // It may be waiting for a busy instance.
		return true
	}
	j := &job{}
	if decode(stored.Key, stored.Value, &j.ticket) != nil || j.ID != o.ID || j.Status == dead {
		return false
	}
	if bytes.Equal(stored.Key, s.Keys.due(j.Due, j.ID)) {
		s.round.write(model.Delete(stored.Key))
		j.Due = 0
		j.Replaced = nil
		if j.Held > s.clock.now() { // Otherwise two handlers could run for its key.
			j.Due = j.Held
		}
		s.putDue(j)
	}
	return true
}

func (s *scheduler) acceptCancellation(offset uint64, o order) {
	o = order{ID: o.ID, Generation: o.Generation, Accepted: true}
	s.orders.canceled[offset] = o
	s.round.write(model.Put(s.Keys.numbered(cancelDir, offset), encode(&o)))
}

// withdrawCanceled keeps the canceled jobs that are ready from being assigned, and interrupts the assigned ones.
func (s *scheduler) withdrawCanceled() {
	for _, queue := range []*[]*job{&s.ready.fresh, &s.ready.parked} {
		*queue = slices.DeleteFunc(*queue, func(j *job) bool {
			if s.isCanceled(j) {
				s.ready.canceled = append(s.ready.canceled, j)
			}
			return s.isCanceled(j)
		})
	}
	for _, m := range s.members {
		m.changed = m.changed || slices.ContainsFunc(m.jobs, s.isCanceled)
	}
}

func (s *scheduler) isCanceled(j *job) bool {
	o, ok := s.orders.canceled[j.Offset]
	return ok && o.ID == j.ID
}

// keepCanceled makes the order of a canceled job follow it when it is parked under an ID.
func (s *scheduler) keepCanceled(j *job, id uint64) {
	if s.isCanceled(j) {
		s.acceptCancellation(j.Offset, order{ID: id})
	}
}

// endCancellation deletes the order of a job that is finished, and reports whether there was one.
func (s *scheduler) endCancellation(j *job) bool {
	if !s.isCanceled(j) {
		return false
	}
	delete(s.orders.canceled, j.Offset)
	s.round.write(model.Delete(s.Keys.numbered(cancelDir, j.Offset)))
	return true
}

// dropCanceled finishes the canceled jobs whose turn has come, and the delayed ones that are not parked yet.
func (s *scheduler) dropCanceled() {
	for n := s.ordersPerRound(); n > 0 && len(s.ready.canceled) > 0 && !s.roundFull(); n-- {
		s.finish(pop(&s.ready.canceled))
	}
	s.early = slices.DeleteFunc(s.early, func(j *job) bool {
		if s.roundFull() || !s.endCancellation(j) {
			return false
		}
		s.leaveWindow(j)
		return true
	})
}
