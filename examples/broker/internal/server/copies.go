package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// slavePollInterval is how often a master polls its slaves' progress while a sender waits for them.
	slavePollInterval = time.Millisecond
	// idleSlavePollInterval is how often it polls otherwise, to know whether it has a slave.
	idleSlavePollInterval = 50 * time.Millisecond
	// slaveTimeout is how long a slave may be silent before senders stop waiting for it.
	slaveTimeout = time.Second
	// resumeGrace is how long the slaves have to respond after a pause of the master.
	resumeGrace = 200 * time.Millisecond
)

var errNoSlave = errors.New("this master has brokerRole=SYNC_MASTER and no slave answers; " +
	"start one, or change the role to ASYNC_MASTER")

var errNotCopied = fmt.Errorf("%w: the master has the message, and no slave has confirmed it", node.ErrUncertain)

// slaveTracker makes senders wait for the slaves of a fixed master (brokerRole=SYNC_MASTER). The slaves
// have no vote, so the log itself does not wait for them. An unreachable slave delays no sender.
// Without any slave, sends fail, because clients treat response code 11 as a success.
type slaveTracker struct {
	messages, store *node.Group
	// needed is set if senders must wait for slaves.
	needed bool
	// wanted is signaled while a sender waits.
	wanted chan struct{}
	// fixed is set if the slaves have no vote, and one of them may be promoted.
	fixed bool
	// servable, polledAt and graceUntil are used only by the goroutine of run.
	servable             map[node.NodeID]servable
	polledAt, graceUntil raft.Monotonic

	mu             sync.Mutex
	inLog, inStore slaveProgress
	// moved is closed and replaced when inLog and inStore are updated.
	moved chan struct{}
	// alone is set if no slave has responded recently.
	alone bool
}

// slaveProgress is the slaves' replication progress in one group.
type slaveProgress struct {
	// all is the last entry that every responsive slave has. any is the last that at least one
	// slave has.
	all, any node.Index
}

// servable tracks how much of the log a slave can serve. To serve messages the slave needs their
// topics, so it needs the store as of the time when it received them. Requiring the latest store
// would not work: transactions can keep it so busy that the slave never catches up.
type servable struct {
	log node.Index
	// nextLog is servable once the slave has nextStore.
	nextLog, nextStore node.Index
}

// advance updates s from the slave's last index in the log and in the store, and the master's
// commit index in the store.
func (s *servable) advance(log, store, storeCommit node.Index) {
	if store < s.nextStore {
		return
	}
	s.log, s.nextLog, s.nextStore = min(log, s.nextLog), log, storeCommit
	if store >= storeCommit {
		s.log = log
	}
}

func newSlaveTracker(messages, store *node.Group, c config.Config) *slaveTracker {
	return &slaveTracker{
		messages: messages, store: store,
		fixed: c.Role == config.Master, needed: c.Role == config.Master && c.Synchronous,
		wanted: make(chan struct{}, 1), moved: make(chan struct{}),
	}
}

// missing reports whether a slave is needed and none responds.
func (c *slaveTracker) missing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.alone
}

// await blocks until the slaves have an entry, or ctx is done. It returns false if a slave is
// required and none has the entry.
func (c *slaveTracker) await(ctx context.Context, entry node.Index) bool {
	return c.awaitIn(ctx, &c.inLog, entry)
}

// awaitStore is like await, for the store's last committed entry.
func (c *slaveTracker) awaitStore(ctx context.Context) bool {
	return c.awaitIn(ctx, &c.inStore, c.store.Committed())
}

func (c *slaveTracker) awaitIn(ctx context.Context, group *slaveProgress, entry node.Index) bool {
	for c.needed {
		c.mu.Lock()
		have, moved := *group, c.moved
		c.mu.Unlock()
		if have.all >= entry {
			return have.any >= entry
		}
		select {
		case c.wanted <- struct{}{}:
		default:
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return have.any >= entry
		}
	}
	return true
}

// awaitSlave blocks until a slave has an entry, or ctx is done. It keeps waiting if there is no slave.
func (c *slaveTracker) awaitSlave(ctx context.Context, entry node.Index) error {
	for ctx.Err() == nil && !c.await(ctx, entry) {
		sleep.For(ctx, idleSlavePollInterval)
	}
	return ctx.Err()
}

// awaitAsyncSlaves blocks until the responsive slaves of an ASYNC_MASTER have all committed
// messages, but for at most appendTimeout.
func (c *slaveTracker) awaitAsyncSlaves(ctx context.Context) {
	if !c.fixed || c.needed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	for entry := c.messages.Committed(); ctx.Err() == nil; sleep.For(ctx, slavePollInterval) {
		status, err := c.messages.Status(ctx)
		if have, _ := slaveProgressOf(status); err != nil || have.all >= entry {
			return
		}
	}
}

// run polls the slaves' progress until ctx is done.
func (c *slaveTracker) run(ctx context.Context) {
	for c.needed && ctx.Err() == nil {
		select {
		case <-c.wanted:
		case <-time.After(idleSlavePollInterval):
		case <-ctx.Done():
			return
		}
		c.poll(ctx)
		sleep.For(ctx, slavePollInterval)
	}
}

// poll reads the status of both groups. It reads the store last, so that the store's commit index
// covers the topics of all messages.
func (c *slaveTracker) poll(ctx context.Context) {
	log, err := c.messages.Status(ctx)
	if err != nil || c.justResumed(log.Now) {
		return
	}
	store, err := c.store.Status(ctx)
	if err != nil {
		return
	}
	slaves := make(map[node.NodeID]servable, len(log.Peers))
	for i, slave := range log.Peers {
		s := c.servable[slave.ID]
		for _, inStore := range store.Peers {
			if inStore.ID == slave.ID {
				s.advance(slave.Match, inStore.Match, store.Commit)
			}
		}
		slaves[slave.ID], log.Peers[i].Match = s, s.log
	}
	c.servable = slaves
	c.mu.Lock()
	c.inStore, _ = slaveProgressOf(store)
	c.mu.Unlock()
	c.recordLogProgress(log)
}

// justResumed notes a poll, and reports whether this process has just been paused. Every slave looks silent then, and
// the sends that have waited through the pause would be refused. A gap that begins within the grace period starts no
// new one, so that a slow master still notices a dead slave.
func (c *slaveTracker) justResumed(now raft.Monotonic) bool {
	if c.polledAt > c.graceUntil && now.Sub(c.polledAt) > slaveTimeout/2 {
		c.graceUntil = now.Add(resumeGrace)
	}
	c.polledAt = now
	return now < c.graceUntil
}

// recordLogProgress records the slaves' progress in the log, and wakes the waiting senders.
func (c *slaveTracker) recordLogProgress(s node.Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inLog, c.alone = slaveProgressOf(s)
	close(c.moved)
	c.moved = make(chan struct{})
}

func slaveProgressOf(s node.Status) (c slaveProgress, alone bool) {
	c.all, alone = s.Commit, true
	for _, slave := range s.Peers {
		c.any = max(c.any, slave.Match)
		if s.Now.Sub(slave.Heard) < slaveTimeout {
			c.all, alone = min(c.all, slave.Match), false
		}
	}
	return c, alone
}
