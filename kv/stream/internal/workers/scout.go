package workers

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// scout reads beyond a full window, to find out whether parking the window would give a free handler work. Without
// it, the backlog of a few keys would be copied whole into the store's keys, which may be in memory, for no gain.
type scout struct {
	// read starts a reader of the stream.
	read  func(model.StreamReadOptions) (<-chan page, context.CancelFunc)
	pages <-chan page
	stop  context.CancelFunc
	// next is the first offset that the scout has not seen.
	next uint64
	// last has the last offset that was seen for each lane. The scout stops at the first page with a lane that is not
	// in memory, which bounds the map.
	last map[string]uint64
}

func (c *scout) note(p page) {
	c.next = max(c.next, p.Next)
	for _, m := range p.Messages {
		c.last[laneOf(m.Key)] = m.Offset
	}
}

// isStarved reports whether a handler is free while the window can take no further message.
func (s *scheduler) isStarved() bool { return s.plan.Idle && s.windowFull() }

// hasWorkAhead reports whether the scout has seen a message beyond the window that no job in memory holds up.
func (s *scheduler) hasWorkAhead() bool {
	for name, offset := range s.scout.last {
		switch {
		case offset < s.state.Next:
			delete(s.scout.last, name)
		case s.lanes[name] == nil:
			return true
		}
	}
	return false
}

// pagesAhead returns the scout's pages if it has to read on, and otherwise nil.
func (s *scheduler) pagesAhead() <-chan page {
	if !s.isStarved() || s.hasWorkAhead() {
		return nil
	}
	c := &s.scout
	if c.pages != nil && c.next >= s.state.Next {
		return c.pages
	}
	if c.pages != nil { // The window has overtaken the reader.
		c.stop()
	}
	c.next = s.state.Next
	c.last = map[string]uint64{}
	c.pages, c.stop = c.read(model.StreamReadOptions{Offset: c.next, Generation: s.state.Generation, Seen: s.seen})
	return c.pages
}
