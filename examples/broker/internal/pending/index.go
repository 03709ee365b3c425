package pending

import (
	"cmp"
	"container/heap"

	"github.com/ledgerkv/ledgerkv/kv"
)

// entry is a message in the master's memory. Header and id never change.
type entry struct {
	Header
	id int64
	// next is when to deliver, remove or check the message, in milliseconds since 1970.
	next int64
	// revision orders the entries of one millisecond.
	revision kv.Revision
	// at is the entry's place in its queue, or -1.
	at int
	// asked is set from a check until its answer. unknown counts the answers without a decision.
	asked   bool
	unknown int
}

// queue is a heap with the earliest entry first.
type queue []*entry

func (q queue) Len() int { return len(q) }

func (q queue) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(q[i].next, q[j].next), cmp.Compare(q[i].revision, q[j].revision)) < 0
}

func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].at, q[j].at = i, j
}

func (q *queue) Push(e any) {
	e.(*entry).at = len(*q)
	*q = append(*q, e.(*entry))
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	e := (*q)[last]
	(*q)[last], *q, e.at = nil, (*q)[:last], -1
	return e
}

// first returns the earliest entry if its time has come, and otherwise nil.
func (q queue) first(now int64) *entry {
	if len(q) == 0 || q[0].next > now {
		return nil
	}
	return q[0]
}

// group holds the undecided transactions of a producer group.
type group struct {
	queue queue
	// unanswered has the time until which each open check occupies the group's window.
	unanswered map[int64]int64
}

// index is what the master knows of the headers in the store.
type index struct {
	entries map[int64]*entry
	// due has all entries but the half messages and those that are being delivered.
	due    queue
	groups map[string]*group
	// reserved are the messages that count for a quota while they are being written.
	reserved             map[int64]Header
	timers, transactions quota
	counts               Counts
}

func newIndex(maxBytes int64) *index {
	return &index{
		entries: map[int64]*entry{}, groups: map[string]*group{}, reserved: map[int64]Header{},
		timers: quota{kind: "timers", owner: "topic", limit: maxBytes - maxBytes/4, byOwner: map[string]int64{}},
		transactions: quota{
			kind: "transactions", owner: "producer group", limit: maxBytes / 4, byOwner: map[string]int64{},
		},
	}
}

func (x *index) quotaOf(h Header) (q *quota, owner string) {
	if h.Group == "" {
		return &x.timers, h.Topic
	}
	return &x.transactions, h.Group
}

func (x *index) reserve(id int64, h Header) error {
	q, owner := x.quotaOf(h)
	if err := q.check(owner, h.cost()); err != nil {
		return err
	}
	q.add(owner, h.cost())
	x.reserved[id] = h
	return nil
}

func (x *index) unreserve(id int64) {
	if h, ok := x.reserved[id]; ok {
		q, owner := x.quotaOf(h)
		q.add(owner, -h.cost())
		delete(x.reserved, id)
	}
}

// count adds a message to the sums, or with a sign of -1 subtracts it.
func (x *index) count(h Header, sign int) {
	q, owner := x.quotaOf(h)
	q.add(owner, int64(sign)*h.cost())
	x.counts.Bytes += int64(sign) * h.cost()
	switch {
	case h.state == half:
		x.counts.HalfMessages += sign
	case h.state == scheduled && h.Group == "":
		x.counts.Timers += sign
	case h.state == scheduled:
		x.counts.Committed += sign
	}
}

// put adds a message, or replaces its earlier header.
func (x *index) put(id int64, h Header, revision kv.Revision) {
	x.remove(id)
	e := &entry{Header: h, id: id, next: h.due, revision: revision}
	x.entries[id] = e
	x.count(h, 1)
	if h.state != half {
		heap.Push(&x.due, e)
		return
	}
	g := x.groups[h.Group]
	if g == nil {
		g = &group{unanswered: map[int64]int64{}}
		x.groups[h.Group] = g
	}
	heap.Push(&g.queue, e)
}

func (x *index) remove(id int64) {
	x.unreserve(id)
	e := x.entries[id]
	if e == nil {
		return
	}
	delete(x.entries, id)
	x.count(e.Header, -1)
	if e.state == half {
		g := x.groups[e.Group]
		heap.Remove(&g.queue, e.at)
		delete(g.unanswered, id)
		if len(g.queue) == 0 {
			delete(x.groups, e.Group)
		}
	} else if e.at >= 0 {
		heap.Remove(&x.due, e.at)
	}
}
