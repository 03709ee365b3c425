package workers

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var errDeleting = fault.Permanent("stream: the consumer is partly deleted; delete it again")

// load restores the scheduler from the store, and returns where to go on reading.
func (s *scheduler) load(ctx context.Context, live <-chan model.WatchBatch) (start model.StreamReadOptions, err error) {
	select {
	case initial := <-live:
		err = s.observe(initial)
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return start, err
	}
	reset, err := s.loadState(ctx)
	if err != nil {
		return start, err
	}
	if err := s.loadOrders(ctx); err != nil {
		return start, err
	}
	start = model.StreamReadOptions{Offset: s.state.Next, Generation: s.state.Generation, Seen: s.seen}
	// A consumer that was to start at the first message loses nothing if retention is faster.
	start.SkipRemoved = s.revision == 0 && s.state.Generation != 0 && !s.StartAtEnd
	offsets := s.state.offsets()
	messages, err := s.readOffsets(ctx, s.seen, s.state.Generation, offsets)
	if err == nil && len(messages) < len(offsets) {
		s.gap, err = s.streamInfo(ctx)
	}
	if err != nil {
		return start, err
	}
	jobs := make([]*job, len(offsets))
	for i, offset := range offsets {
		jobs[i] = newJob(offset, messages[offset])
	}
	claims := model.RangeOptions{Prefix: s.Keys.key(claimsDir), Level: model.AtLeastRevision(s.seen)}
	for item, err := range coord.All(ctx, s.DB, claims) {
		if err == nil {
			err = s.loadClaims(ctx, item, offsets, jobs)
		}
		if err != nil {
			return start, err
		}
	}
	if err := s.addJobs(ctx, jobs); err != nil {
		return start, err
	}
	// A predecessor may have written bodies for a round that it never committed.
	s.round.write(model.DeleteRange(s.Keys.numbered(bodyDir, s.state.LastID+1), model.PrefixEnd(s.Keys.key(bodyDir))))
	s.deleteStrayAcks()
	if reset {
		s.record.setError(nil)
	}
	return start, s.commit(ctx)
}

// loadState reads the record and the state. If somebody else has written the record, the window starts
// afresh at its offset.
func (s *scheduler) loadState(ctx context.Context) (reset bool, err error) {
	read, err := s.DB.Txn(ctx, model.Do(
		model.Get(s.Keys.key(recordName)), model.Get(s.Keys.key(stateName)), model.Get(s.Keys.key(pausedName))))
	if err != nil {
		return false, err
	}
	s.seen = read.Revision
	s.revision = read.Results[0].Item.ModRevision
	s.pausedAt = read.Results[2].Item.ModRevision
	s.state, err = decodeState(read.Results[1])
	if err != nil {
		return false, err
	}
	if s.revision != 0 {
		s.record, err = decodeRecord(read.Results[0].Item)
		return err == nil && s.state.resume(s.record), err
	}
	info, err := s.streamInfo(ctx)
	s.record = record{Generation: info.Generation, Offset: &info.First, KeysFrom: consumerkeys.AllMessages}
	if s.StartAtEnd {
		s.record.Offset = &info.Next
	}
	return s.state.resume(s.record), err
}

func decodeState(stored model.OpResult) (state, error) {
	s := state{Format: format}
	damaged := stored.Found && decode(stored.Item.Key, stored.Item.Value, &s) != nil
	if damaged || (s.Format != format && s.Format != guardedFormat) {
		return s, fault.Permanent(fmt.Sprintf(
			"stream: expected format %d in key %q; upgrade this program, or delete the consumer",
			format, stored.Item.Key))
	}
	return s, nil
}

func decodeRecord(item model.Item) (r record, _ error) {
	if json.Unmarshal(consumerkeys.Unguarded(item.Value), &r) != nil || r.Offset == nil {
		return r, fault.Permanent(fmt.Sprintf(
			"stream: expected JSON with an offset in key %q, found %.40q; reset or delete the consumer",
			item.Key, item.Value))
	}
	r.KeysFrom = r.KeysFrom.In(item)
	if r.Work != nil && r.Work.Deleting {
		return r, errDeleting
	}
	return r, nil
}

// resume empties the window unless a scheduler has written the record together with the state, and reports whether
// it has done so.
func (s *state) resume(r record) (reset bool) {
	byScheduler := r.Work != nil && !r.Work.Reset
	if byScheduler && r.Generation == s.Generation && *r.Offset == s.low() {
		return false
	}
	s.Generation = r.Generation
	s.Next = *r.Offset
	s.Open = nil
	return true
}

// loadClaims restores the claims of one executor. window has a job for each of the offsets.
func (s *scheduler) loadClaims(ctx context.Context, item model.Item, offsets []uint64, window []*job) error {
	list, err := decodeClaims(item.Key, item.Value)
	if err != nil {
		return err
	}
	if len(list.Claims) == 0 { // The executor may be newer than what the watch has delivered.
		return nil
	}
	var keys [][]byte
	for _, c := range list.Claims {
		if c.ID != 0 {
			keys = append(keys, s.Keys.due(c.Due, c.ID))
		}
	}
	tickets, err := s.readTickets(ctx, keys)
	if err != nil {
		return err
	}
	_, id := s.Keys.parse(item.Key)
	m := s.member(id)
	var parked []*job
	for _, c := range list.Claims {
		var j *job
		if c.ID != 0 {
			j = &job{ticket: tickets[len(parked)]}
			parked = append(parked, j)
		} else if i, ok := slices.BinarySearch(offsets, c.Offset); ok {
			j = window[i]
		} else { // A reset has emptied the window.
			s.round.write(model.Delete(s.Keys.numbered(memberDir, id)))
			m.report.Limit = 0
			m.changed = true
			continue
		}
		m.take(j, c.Number, c.Trial, time.Now())
	}
	return s.addParked(ctx, parked)
}

// readTickets reads tickets that must exist.
func (s *scheduler) readTickets(ctx context.Context, keys [][]byte) ([]ticket, error) {
	items, err := s.getAll(ctx, s.seen, keys)
	tickets := make([]ticket, len(items))
	for i := 0; i < len(items) && err == nil; i++ {
		err = decode(keys[i], items[i].Value, &tickets[i])
	}
	return tickets, err
}

// deleteStrayAcks removes the acknowledgements of claims that a reset has dropped.
func (s *scheduler) deleteStrayAcks() {
	claimed := map[uint64]bool{}
	for _, m := range s.members {
		for _, j := range m.jobs {
			claimed[j.claim] = true
		}
	}
	for number := range s.acks {
		if !claimed[number] {
			s.deleteAck(number)
		}
	}
}
