package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
)

// lockTime is how long a client keeps a queue's lock without renewing it. Clients renew their locks
// every 20 s.
const lockTime = time.Minute

const (
	// leaseShared is how long requests share one lease. It bounds the number of leases.
	leaseShared = time.Second
	// maxLockBytes and maxLockQueues bound a request.
	maxLockBytes, maxLockQueues = 1 << 20, 4096
	// lockedAtOnce is how many queues go into one transaction.
	lockedAtOnce = 1024
	// maxHostLocks is how many queues a host can ask to lock, renewals included, in the two periods
	// that lockCounts covers. Past it, the host can only renew.
	maxHostLocks = 1 << 18
)

// locks records which client has locked each queue for ordered consumption. The locks are keys with
// a lease in the store, so they outlive the master. Leases are never renewed. Locking a queue again
// moves its key to a newer lease, so each queue's lock expires separately.
type locks struct {
	store  *kv.Store
	newest atomic.Pointer[lockLease]
	asked  lockCounts
}

// lockCounts counts the queues that each host has asked to lock in the current and the previous
// period. A period is as long as a lease, so the count is an upper bound of the host's locks.
type lockCounts struct {
	mu                sync.Mutex
	began             time.Time
	current, previous map[string]int
}

// add counts queues, and returns the host's total.
func (c *lockCounts) add(host string, queues int, now time.Time) int {
	const period = lockTime + leaseShared
	c.mu.Lock()
	defer c.mu.Unlock()
	if age := now.Sub(c.began); age >= period {
		c.began, c.current, c.previous = now, map[string]int{}, c.current
		if age >= 2*period {
			c.previous = nil
		}
	}
	c.current[host] += queues
	return c.current[host] + c.previous[host]
}

// lockLease is a lease that is used for new locks up to the time until, and expires lockTime later.
type lockLease struct {
	id    kv.LeaseID
	until time.Time
}

func newLocks(store *kv.Store) *locks { return &locks{store: store} }

// lockBody is the body of a request to lock or unlock queues.
type lockBody struct {
	Group  string      `json:"consumerGroup"`
	Client string      `json:"clientId"`
	Queues []lockQueue `json:"mqSet"`

	// onlyOwn is set if the client may not take free queues.
	onlyOwn bool
}

type lockQueue struct {
	Topic  string `json:"topic"`
	Broker string `json:"brokerName"`
	ID     int    `json:"queueId"`
}

func (b *lockBody) key(q lockQueue) []byte {
	return fmt.Appendf(nil, "%s%s/%s/%d", lockKeys, b.Group, q.Topic, q.ID)
}

// decodeLocks reads and validates a request to lock or unlock. It removes repeated queues.
func (b *Broker) decodeLocks(r request) (*lockBody, *remoting.Command) {
	if !r.from.Reserve(r.Command) { // decoding multiplies the size
		return nil, refusal(remoting.ErrDisconnected)
	}
	defer r.from.Release(r.Command)
	var body lockBody
	if refused := r.decodeAtMost(maxLockBytes, &body); refused != nil {
		return nil, refused
	}
	if err := cmp.Or(b.checkGroup(body.Group), names.Client(body.Client)); err != nil {
		return nil, illegal(err)
	}
	if n := len(body.Queues); n > maxLockQueues {
		return nil, illegal(fmt.Errorf("a request names at most %d queues, found %d", maxLockQueues, n))
	}
	for _, q := range body.Queues {
		if err := names.Topic(q.Topic); err != nil {
			return nil, illegal(err)
		}
		if q.ID < 0 || q.ID >= maxQueues {
			return nil, illegal(fmt.Errorf("expected a queueId from 0 to %d, found %d", maxQueues-1, q.ID))
		}
	}
	order := func(a, b lockQueue) int { return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID)) }
	slices.SortFunc(body.Queues, order)
	body.Queues = slices.CompactFunc(body.Queues, func(a, b lockQueue) bool { return order(a, b) == 0 })
	return &body, nil
}

// lock takes or renews the locks of the queues that no other client has.
func (m *master) lock(r request) *remoting.Command {
	body, refused := m.decodeLocks(r)
	if refused != nil {
		return refused
	}
	// Every broker holds the locks in memory, and a client can name any group and topic.
	host := m.quotaHost(r.from)
	body.onlyOwn = m.locks.asked.add(host, len(body.Queues), time.Now()) > maxHostLocks
	lease, err := m.locks.lease(r.ctx)
	if err != nil {
		return refusal(err)
	}
	locked, err := m.locks.change(r.ctx, body, func(key []byte) kv.Op {
		return kv.PutWith(key, []byte(body.Client), kv.PutOptions{Lease: lease})
	})
	if err != nil {
		return refusal(err)
	}
	if body.onlyOwn && len(locked) == 0 {
		return remoting.Answer(remoting.SystemBusy, fmt.Sprintf(
			"host %s has asked to lock more than %d queues within two minutes; try again later",
			host, maxHostLocks))
	}
	return answerJSON(map[string][]lockQueue{"lockOKMQSet": locked})
}

func (m *master) unlock(r request) *remoting.Command {
	body, refused := m.decodeLocks(r)
	if refused != nil {
		return refused
	}
	if _, err := m.locks.change(r.ctx, body, kv.Delete); err != nil {
		return refusal(err)
	}
	return done()
}

// lease returns a lease that lasts for at least lockTime from now.
func (l *locks) lease(ctx context.Context) (kv.LeaseID, error) {
	now := time.Now()
	if newest := l.newest.Load(); newest != nil && now.Before(newest.until) {
		return newest.id, nil
	}
	id, err := l.store.Grant(ctx, lockTime+leaseShared)
	if err == nil {
		l.newest.Store(&lockLease{id, now.Add(leaseShared)})
	}
	return id, err
}

// change applies an operation to the key of each queue that no other client has, and returns those
// queues.
func (l *locks) change(ctx context.Context, body *lockBody, op func(key []byte) kv.Op) ([]lockQueue, error) {
	changed := []lockQueue{}
	for queues := range slices.Chunk(body.Queues, lockedAtOnce) {
		var gets []kv.Op
		for _, q := range queues {
			gets = append(gets, kv.Get(body.key(q)))
		}
		for committed := false; !committed; { // repeats only if a lock has changed hands meanwhile
			holders, err := l.store.Txn(ctx, kv.Do(gets...))
			if err != nil {
				return nil, err
			}
			txn, available := body.plan(queues, holders, op)
			if len(available) == 0 {
				break
			}
			result, err := l.store.Txn(ctx, txn)
			if err != nil {
				return nil, err
			}
			if committed = result.Succeeded; committed {
				changed = append(changed, available...)
			}
		}
	}
	return changed, nil
}

// plan returns the queues that are free or the client's own, and a transaction that applies op to
// their keys if that is still so.
func (b *lockBody) plan(queues []lockQueue, holders kv.TxnResult, op func(key []byte) kv.Op) (kv.Txn, []lockQueue) {
	var available []lockQueue
	var unchanged []kv.Compare
	var ops []kv.Op
	for i, q := range queues {
		switch key, holder := b.key(q), holders.Results[i]; {
		case !holder.Found && !b.onlyOwn:
			unchanged = append(unchanged, kv.Version(key).Equals(0))
		case string(holder.Item.Value) == b.Client:
			unchanged = append(unchanged, kv.Value(key).Equals(holder.Item.Value))
		default:
			continue
		}
		available, ops = append(available, q), append(ops, op(b.key(q)))
	}
	return kv.If(unchanged...).Then(ops...), available
}
