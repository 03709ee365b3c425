package arrivals

import (
	"context"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// arrivedBytes is the capacity of a Queue. Past it, senders are told to try later.
	arrivedBytes = 32 << 20
	// shareDivisor limits a connection to a quarter of the capacity that the others leave. On an
	// idle broker that is two batches, which keeps the writer busy.
	shareDivisor = 4
	// hostBytes limits all connections of a host together.
	hostBytes = arrivedBytes / 4 * 3
	// BatchBytes is the approximate size limit of a batch for the log.
	BatchBytes = 4 << 20
)

// Arrival is a list of messages to be stored in order.
type Arrival struct {
	// From is the client's connection, and Host its host. Both are zero for the broker's own messages.
	From     *remoting.Conn
	Host     string
	Messages []*message.Message
	Records  [][]byte
	Bytes    int
	Ack      node.Ack
	// Stored is called with the outcome.
	Stored func(error)
}

// Queue holds the arrivals that the writer has not taken yet.
type Queue struct {
	// enough is signaled when the number of arrivals that Await wants is reached.
	enough chan struct{}

	mu sync.Mutex
	// drained is signaled when arrivals are taken, or closed is set.
	drained *sync.Cond
	waiting []*Arrival
	bytes   int
	// bytesOf has each connection's part of bytes, unless that is 0.
	bytesOf map[*remoting.Conn]int
	// bytesOfHost is the same for each host.
	bytesOfHost map[string]int
	wanted      int
	closed      bool
}

// NewQueue returns an empty queue.
func NewQueue() *Queue {
	q := &Queue{enough: make(chan struct{}, 1), bytesOf: map[*remoting.Conn]int{}, bytesOfHost: map[string]int{}}
	q.drained = sync.NewCond(&q.mu)
	return q
}

// Add queues an arrival. It blocks while the arrival would take its connection past its share, so
// that the connection cannot fill the queue. It fails if the queue is full or closed, or if the
// host has its share.
func (q *Queue) Add(a *Arrival) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.closed && q.exceedsShare(a) {
		q.drained.Wait()
	}
	if q.closed {
		return node.ErrNotLeader
	}
	if q.bytes > 0 && q.bytes+a.Bytes > arrivedBytes {
		return node.ErrBusy
	}
	if own := q.bytesOfHost[a.Host]; a.Host != "" && own > 0 && own+a.Bytes > hostBytes {
		return node.ErrBusy
	}
	q.waiting = append(q.waiting, a)
	q.count(a, a.Bytes)
	if len(q.waiting) == q.wanted {
		select {
		case q.enough <- struct{}{}:
		default:
		}
	}
	return nil
}

// exceedsShare reports whether an arrival has to wait. A connection can always queue one arrival,
// whatever its size. The caller holds mu.
func (q *Queue) exceedsShare(a *Arrival) bool {
	own := q.bytesOf[a.From]
	return a.From != nil && own > 0 && own+a.Bytes > (arrivedBytes-(q.bytes-own))/shareDivisor
}

// count adds bytes, which may be negative. The caller holds mu.
func (q *Queue) count(a *Arrival, bytes int) {
	q.bytes += bytes
	addTo(q.bytesOf, a.From, bytes)
	addTo(q.bytesOfHost, a.Host, bytes)
}

func addTo[K comparable](sums map[K]int, key K, n int) {
	sums[key] += n
	if sums[key] == 0 {
		delete(sums, key)
	}
}

// Await blocks until n arrivals wait, timeout has passed, or ctx is done. timeout may be nil.
func (q *Queue) Await(ctx context.Context, n int, timeout <-chan time.Time) {
	for {
		q.mu.Lock()
		q.wanted = n
		enough := len(q.waiting) >= n || q.bytes >= BatchBytes
		q.mu.Unlock()
		if enough {
			return
		}
		select {
		case <-q.enough:
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}

// Take removes and returns the next batch.
func (q *Queue) Take() []*Arrival {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, bytes, count := 0, 0, 0
	for ; n < len(q.waiting); n++ {
		a := q.waiting[n]
		// The log refuses too large a batch as a whole, which would fail the other senders too.
		if n > 0 && (bytes+a.Bytes > BatchBytes || count+len(a.Records) > message.MaxBatch) {
			break
		}
		bytes, count = bytes+a.Bytes, count+len(a.Records)
		q.count(a, -a.Bytes)
	}
	taken := q.waiting[:n:n]
	q.waiting = q.waiting[n:]
	q.drained.Broadcast()
	return taken
}

// Length returns the number of waiting arrivals, and how long the first one has waited.
func (q *Queue) Length() (n int, first time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 {
		first = time.Since(q.waiting[0].Messages[0].Stored)
	}
	return len(q.waiting), first
}

// Close fails all waiting arrivals, and refuses later ones.
func (q *Queue) Close() {
	q.mu.Lock()
	waiting := q.waiting
	q.waiting, q.closed = nil, true
	q.drained.Broadcast()
	q.mu.Unlock()
	Answer(waiting, node.ErrNotLeader)
}

// Answer reports the outcome to the senders of a batch.
func Answer(batch []*Arrival, err error) {
	for _, a := range batch {
		a.Stored(err)
	}
}
