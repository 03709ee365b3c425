package workers

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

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
	read, err := s.DB.Txn(ctx, model.Do(model.Get(s.Keys.key(recordName)), model.Get(s.Keys.key(stateName))))
	if err != nil {
		return false, err
	}
	s.seen = read.Revision
	s.state.Format = format
	if stored := read.Results[1]; stored.Found {
		if decode(stored.Item.Key, stored.Item.Value, &s.state) != nil || s.state.Format != format {
			return false, fault.Permanent(fmt.Sprintf(
				"stream: expected format %d in key %q; upgrade this program, or delete the consumer",
				format, stored.Item.Key))
		}
	}
	item := read.Results[0].Item
	s.revision = item.ModRevision
	r := &s.record
	switch {
	case s.revision == 0:
		info, err := s.streamInfo(ctx)
		if err != nil {
			return false, err
		}
		*r = record{Generation: info.Generation, Offset: &info.First}
		if s.StartAtEnd {
			r.Offset = &info.Next
		}
	case json.Unmarshal(item.Value, r) != nil || r.Offset == nil:
		return false, fault.Permanent(fmt.Sprintf(
			"stream: expected JSON with an offset in key %q, found %.40q; reset or delete the consumer",
			item.Key, item.Value))
	case r.Work != nil && r.Work.Deleting:
		return false, errDeleting
	case r.Work != nil && !r.Work.Reset && r.Generation == s.state.Generation && *r.Offset == s.state.low():
		return false, nil
	}
	s.state.Generation = r.Generation
	s.state.Next = *r.Offset
	s.state.Open = nil
	return true, nil
}

// loadClaims restores the claims of one executor. window has a job for each of the offsets.
func (s *scheduler) loadClaims(ctx context.Context, item model.Item, offsets []uint64, window []*job) error {
	var list claimList
	if err := decode(item.Key, item.Value, &list); err != nil {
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
		m.take(j, c.Number, c.Alone)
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
