package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// Clients keep a route for 30 s, so an elected broker that is not the master forwards their requests to it. Each
// client connection gets its own connection to the master (relay.go). That keeps the order of its sends, applies the
// master's limits for a connection, and gives replies a way back.

const (
	// masterWait is how long a request waits for a reachable master. It covers an election, and leaves
	// half of a client's 3 s for the request itself.
	masterWait = 1500 * time.Millisecond
	// masterPollInterval is how often a waiting request looks for the master.
	masterPollInterval = 10 * time.Millisecond
	// forwardTimeout is how long the master has to respond.
	forwardTimeout = 5 * time.Second
)

// forwardedCodes are the requests of producers and consumers that need the master. Every broker serves pulls and
// heartbeats itself, and tools fetch a new route for each command.
var forwardedCodes = []remoting.Code{
	remoting.SendMessage, remoting.SendMessageV2, remoting.SendBatchMessage, sendReply, sendReplyV2,
	remoting.ConsumerSendMessageBack, remoting.QueryConsumerOffset, remoting.UpdateConsumerOffset,
	remoting.LockBatch, remoting.UnlockBatch,
}

var (
	errNoMaster    = errors.New("no master is elected and ready")
	errOlderMaster = errors.New("the master's release accepts no forwarded requests")
	errSecondHop   = errors.New("the request was already forwarded once")
	errLongQueue   = fmt.Errorf("it has waited %v behind earlier requests of its connection", masterWait)
)

// forwarding is a broker's state for forwarded requests, in both directions.
type forwarding struct {
	// relays maps the *remoting.Conn of a client to its *relay.
	relays sync.Map
	// origins maps each *remoting.Conn from a forwarding broker to its origin.
	origins sync.Map
	// queued counts the turns that have not ended, and connections the open connections to masters.
	queued, connections atomic.Int64
}

// turn is a request's place in the order of its connection.
type turn struct {
	relay *relay
	// ready is closed when the previous turn has ended.
	ready <-chan struct{}
	// end may be called more than once.
	end func()
	// deadline is when the request stops waiting for a master.
	deadline time.Time
}

// enqueue returns the next turn of a connection.
func (f *forwarding) enqueue(from *remoting.Conn) turn {
	found, ok := f.relays.Load(from)
	if !ok {
		found, _ = f.relays.LoadOrStore(from, newRelay(from))
	}
	r, ended := found.(*relay), make(chan struct{})
	f.queued.Add(1)
	end := sync.OnceFunc(func() {
		close(ended)
		f.queued.Add(-1)
	})
	return turn{relay: r, ready: *r.last.Swap(&ended), end: end, deadline: time.Now().Add(masterWait)}
}

// hasQueued reports whether requests of a connection wait for their turn. A new send must not overtake them, even if
// this broker has become master.
func (f *forwarding) hasQueued(from *remoting.Conn) bool {
	if f.queued.Load() == 0 {
		return false
	}
	r, ok := f.relays.Load(from)
	return ok && !isClosed(*r.(*relay).last.Load())
}

// disconnected forgets a connection whose requests have all ended.
func (f *forwarding) disconnected(conn *remoting.Conn) {
	f.origins.Delete(conn)
	if r, ok := f.relays.LoadAndDelete(conn); ok {
		r.(*relay).close()
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// forwards reports whether a request has to go through forward.
func (b *Broker) forwards(from *remoting.Conn, code remoting.Code) bool {
	if b.config.Role != config.Elected || !slices.Contains(forwardedCodes, code) {
		return false
	}
	return b.master.Load() == nil || b.forwarding.hasQueued(from)
}

// forward has the master execute a request, and returns its response. The master may turn out to be this broker.
func (b *Broker) forward(r request, t turn) *remoting.Command {
	defer t.end()
	<-t.ready // Earlier turns have earlier deadlines.
	m, wait, err := b.passOn(r, t)
	if m != nil {
		return m.serveInTurn(r, t)
	}
	t.end()
	if err == nil {
		// Not the client's context: it may disconnect right after a one-way request.
		ctx, cancel := context.WithTimeout(b.open, forwardTimeout)
		defer cancel()
		answer, lost := wait(ctx)
		if lost == nil && r.Code == remoting.QueryConsumerOffset {
			// The group's first pull comes here, and noteStaleStart must find the master's start mark.
			_, _ = b.store.Get(ctx, []byte(masterKey))
		}
		if lost == nil {
			return answer
		}
		// The request is never sent twice, because the master may have executed it.
		err = fmt.Errorf("%w: the master did not respond to the forwarded request: %w", node.ErrUncertain, lost)
	}
	switch {
	case r.Code == remoting.QueryConsumerOffset:
		return b.queryOffset(r)
	case errors.Is(err, node.ErrUncertain):
		return refusal(err)
	default:
		return remoting.Answer(remoting.NotAvailable,
			"this broker is not the master, and can't forward the request: "+err.Error())
	}
}

// serveInTurn executes a request that was queued before this broker became master.
func (m *master) serveInTurn(r request, t turn) *remoting.Command {
	answered := make(chan *remoting.Command, 1)
	started := isSend(r.Code) && m.startKnownSend(r, func(answer *remoting.Command) { answered <- answer })
	t.end()
	switch {
	case started:
		return <-answered
	case r.Code == remoting.QueryConsumerOffset:
		return m.queryOffset(r)
	default:
		return masterHandlers[r.Code](m, r)
	}
}

// passOn sends a request to the master before its turn's deadline, and returns the wait for the response. If this
// broker is the master, it returns that instead. After an error, nothing was sent.
func (b *Broker) passOn(r request, t turn) (*master, func(context.Context) (*remoting.Command, error), error) {
	ctx, cancel := context.WithDeadline(b.open, t.deadline)
	defer cancel()
	if !time.Now().Before(t.deadline) {
		return nil, nil, errLongQueue
	}
	_, forwarded := b.forwarding.origins.Load(t.relay.client)
	failure := errNoMaster
	for ; ctx.Err() == nil; sleep.For(ctx, masterPollInterval) {
		if m := b.master.Load(); m != nil {
			return m, nil, nil
		}
		role := b.messages.Role()
		if role.Leader == b.self {
			continue // It is taking over.
		}
		if forwarded { // Two brokers can each take the other for the master.
			return nil, nil, errSecondHop
		}
		address, err := b.masterAddressIn(ctx, role.Term)
		switch {
		case errors.Is(err, errOlderMaster):
			return nil, nil, err
		case ctx.Err() != nil:
			return nil, nil, failure
		case err != nil, role.Leader == "":
			failure = errNoMaster
			continue
		}
		wait, err := b.relayTo(ctx, t.relay, address, r.Command)
		if err == nil || errors.Is(err, errTooManyRelays) {
			return nil, wait, err
		}
		failure = err
	}
	return nil, nil, failure
}

// relayTo makes one attempt to send a request to a master. It waits only briefly for one that does not read, because
// another may have been elected.
func (b *Broker) relayTo(
	ctx context.Context, r *relay, address string, request *remoting.Command,
) (func(context.Context) (*remoting.Command, error), error) {
	conn, err := b.connectRelay(ctx, r, address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*masterPollInterval)
	defer cancel()
	wait, err := conn.Relay(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("the master at %s: %w", address, err)
	}
	return wait, nil
}

// masterAddressIn returns the client address of a term's master. It comes from the store, because anyone can register
// at a name server, and would then get the clients' messages and signatures.
func (b *Broker) masterAddressIn(ctx context.Context, term node.Term) (string, error) {
	local := kv.GetOptions{Level: kv.Local}
	claimed, err := b.store.GetWith(ctx, []byte(masterKey), local)
	if err != nil || string(claimed.Item.Value) != masterName(term) {
		return "", errNoMaster
	}
	// A master writes both keys at once, unless it is from a release that knows only the first.
	found, err := b.store.GetWith(ctx, []byte(masterAddressKey), local)
	if err != nil && !isNotFound(err) {
		return "", err
	}
	if found.Item.ModRevision < claimed.Item.ModRevision {
		return "", errOlderMaster
	}
	address, ok := strings.CutPrefix(string(found.Item.Value), masterName(term)+" ")
	if !ok {
		return "", errNoMaster
	}
	return address, nil
}
