package sim

import "time"

// eventKind is the kind of a scheduled event.
type eventKind uint8

const (
	tickEvent eventKind = iota
	dialEvent
	faultEvent    // number: the index of the plan's fault that starts
	faultEndEvent // number: the index of the fault that ends
	restartEvent  // who: the host
	wakeEvent     // who: the client
	answerEvent   // who: the client; number: its attempt
	giveUpEvent   // who: the client; number: its attempt
	changeEvent   // number: the index of the membership change to poll
	scriptEvent   // who: the step of a script; number: the index of the script's fault
	upgradeEvent  // who: the host; number: the format that its new binary supports
	raiseEvent    // number: the index of the format request to poll
	flushEvent
)

// scheduledEvent is a scheduled event.
type scheduledEvent struct {
	at     time.Duration
	seq    uint64 // events with the same time run in the order in which they were added
	kind   eventKind
	who    int
	number int
}

func (a *scheduledEvent) before(b *scheduledEvent) bool {
	return a.at < b.at || (a.at == b.at && a.seq < b.seq)
}

// eventQueue is a heap of scheduled events, earliest first.
type eventQueue struct {
	heap []scheduledEvent
	seq  uint64
}

// add schedules an event.
func (g *eventQueue) add(at time.Duration, kind eventKind, who, number int) {
	g.seq++
	g.heap = append(g.heap, scheduledEvent{at, g.seq, kind, who, number})
	h := g.heap
	for i := len(h) - 1; i > 0; {
		parent := (i - 1) / 2
		if !h[i].before(&h[parent]) {
			break
		}
		h[i], h[parent] = h[parent], h[i]
		i = parent
	}
}

// next returns the time of the earliest event; ok is false if there is none.
func (g *eventQueue) next() (at time.Duration, ok bool) {
	if len(g.heap) == 0 {
		return 0, false
	}
	return g.heap[0].at, true
}

// take removes and returns the earliest event. REQUIRES: the heap is not empty.
func (g *eventQueue) take() scheduledEvent {
	h := g.heap
	first, last := h[0], len(h)-1
	h[0] = h[last]
	g.heap = h[:last]
	h = g.heap
	for i := 0; ; {
		least := i
		for _, child := range [...]int{2*i + 1, 2*i + 2} {
			if child < last && h[child].before(&h[least]) {
				least = child
			}
		}
		if least == i {
			return first
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
}
