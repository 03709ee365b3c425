package overview

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/secure"
)

const (
	// interval is how often all nodes are polled, and pollTimeout how long one may take to respond.
	interval    = time.Second
	pollTimeout = 800 * time.Millisecond
	// firstWait is how long the first viewer waits for responses. Healthy nodes respond sooner.
	firstWait = 400 * time.Millisecond
	// idleAfter is how long polling continues after the last view.
	idleAfter = 10 * time.Second
)

// Member is a node of the cluster, as seen by the local node. The local node is the one that runs
// the [Watcher].
type Member struct {
	ID string
	// Client, Peer and Admin are the addresses of the member's ports. An unknown address is empty.
	Client, Peer, Admin string
	// Linked is true if the local node has a Raft connection to this member, or is trying to
	// establish one. Connected, Silent and Problem apply only if Linked is true. Connected reports
	// whether the connection between the two nodes is up. Silent is the time since the member's
	// last message. Problem is why there is no connection.
	Linked, Connected bool
	Silent            time.Duration
	Problem           string
}

// heard reports whether peer messages arrive from the member, whether or not it can be polled.
func (m *Member) heard() bool { return m.Linked && m.Connected && m.Silent < silentAfter }

// Options are the settings of a Watcher. Cluster, Node, Members and Status are required.
type Options struct {
	// Cluster is the cluster's name. Node is the ID of the local node, which runs the Watcher.
	Cluster, Node string
	// Members returns the nodes of the cluster. It must not block.
	Members func() []Member
	// Allowance returns the time that distance adds to a poll. It must not block, and may be nil.
	Allowance func() time.Duration
	// Status returns the status of the local node. Status and Tables must return soon after ctx is
	// done.
	Status func(ctx context.Context) model.NodeStatus
	// Tables returns additional tables to show on the cluster page. It may be nil.
	Tables func(ctx context.Context) []Table
	// TLS secures the connections to the other nodes. If TLS is nil, the connections are unencrypted.
	TLS *secure.Identity
	// Pass returns the token that another node has given to this one, or "". It must not block, and may be nil.
	Pass func(node string) string
	// Dial connects to the other nodes if TLS is nil. The default is TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

// Watcher polls a cluster's nodes on demand. It is safe for concurrent use.
type Watcher struct {
	opts Options
	ctx  context.Context
	stop context.CancelFunc
	loop sync.WaitGroup

	mu       sync.Mutex
	closed   bool
	watching bool
	// first is closed when the first round of polls has finished.
	first    chan struct{}
	lookedAt time.Time
	history
}

// New returns a Watcher, which starts polling on first use.
func New(opts Options) *Watcher {
	w := &Watcher{opts: opts, first: make(chan struct{}), history: newHistory()}
	w.ctx, w.stop = context.WithCancel(context.Background())
	return w
}

// Close stops polling and waits until the polling has ended. After Close, Look returns the last
// known state.
func (w *Watcher) Close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.stop()
	w.loop.Wait()
}

// Look returns the cluster's state. It starts polling if necessary, and waits up to 400 ms for the
// first round of polls to finish.
func (w *Watcher) Look(ctx context.Context) *Cluster {
	w.mu.Lock()
	w.lookedAt = time.Now()
	if !w.watching && !w.closed {
		w.watching, w.first = true, make(chan struct{})
		w.expire()
		w.loop.Go(w.watch)
	}
	first := w.first
	w.mu.Unlock()
	timer := time.NewTimer(firstWait)
	defer timer.Stop()
	select {
	case <-first:
	case <-timer.C:
	case <-ctx.Done():
	case <-w.ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cluster(&w.opts, time.Now())
}

// watch polls all nodes at each interval, until there has been no viewer for idleAfter.
func (w *Watcher) watch() {
	lines := map[string]*nodeConn{}
	defer func() {
		for _, l := range lines {
			l.close()
		}
	}()
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	w.pollAll(lines)
	close(w.first) // it is not replaced while watch runs
	for {
		select {
		case <-ticker.C:
		case <-w.ctx.Done():
			return
		}
		w.mu.Lock()
		w.watching = time.Since(w.lookedAt) < idleAfter
		goOn := w.watching
		w.mu.Unlock()
		if !goOn {
			return
		}
		w.pollAll(lines)
	}
}

// pollAll polls all nodes concurrently, and records each response as it arrives.
func (w *Watcher) pollAll(lines map[string]*nodeConn) {
	timeout := pollTimeout
	if w.opts.Allowance != nil {
		timeout += w.opts.Allowance()
	}
	ctx, cancel := context.WithTimeout(w.ctx, timeout)
	defer cancel()
	members := w.opts.Members()
	w.mu.Lock()
	w.setMembers(members, time.Now())
	w.mu.Unlock()
	var asked sync.WaitGroup
	if w.opts.Tables != nil {
		asked.Go(func() {
			tables := w.opts.Tables(ctx)
			w.mu.Lock()
			defer w.mu.Unlock()
			w.tables = tables
		})
	}
	present := map[string]bool{}
	for _, m := range members {
		present[m.ID] = true
		if lines[m.ID] == nil {
			lines[m.ID] = &nodeConn{}
		}
		l := lines[m.ID]
		asked.Go(func() {
			var s model.NodeStatus
			var err error
			switch {
			case m.ID == w.opts.Node:
				s = w.opts.Status(ctx)
			case m.Client == "":
				err = errNoAddress
			default:
				s, err = l.poll(ctx, &m, &w.opts)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			w.noteAnswer(m.ID, s, err, time.Now())
		})
	}
	asked.Wait()
	for id, l := range lines {
		if !present[id] {
			l.close()
			delete(lines, id)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noteRates(time.Now())
}
