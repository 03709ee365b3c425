package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// lookInterval is how often a master looks how far its slaves are, while a sender waits for them.
	lookInterval = time.Millisecond
	// idleLookInterval is how often it looks otherwise, to know whether it has a slave.
	idleLookInterval = 50 * time.Millisecond
	// slaveTime is for how long a slave may say nothing. Then nobody waits for it.
	slaveTime = time.Second
)

var errNoSlave = errors.New("this master has brokerRole=SYNC_MASTER and no slave answers; start one, or change the role to ASYNC_MASTER")

var errNotCopied = fmt.Errorf("%w: the master has the message, and no slave has confirmed it", node.ErrUncertain)

// copies has senders wait for the slaves of a master that is always one (brokerRole=SYNC_MASTER).
// The slaves have no vote, so the log itself does not wait for them. A slave that is gone holds
// nobody up. Without any slave sends fail, as clients take answer 11 for a success.
type copies struct {
	messages, store *node.Group
	// needed: there is something to wait for at all.
	needed bool
	// wanted has a signal while a sender waits.
	wanted chan struct{}

	mu sync.Mutex
	// copied is the last entry that all slaves have; moved is closed when it changes.
	copied node.Index
	moved  chan struct{}
	// furthest is the last entry that any slave has.
	furthest node.Index
	// alone: no slave has been heard lately.
	alone bool
}

func newCopies(messages, store *node.Group, c config.Config) *copies {
	return &copies{messages: messages, store: store, needed: c.Role == config.Master && c.Synchronous, wanted: make(chan struct{}, 1), moved: make(chan struct{})}
}

// missing reports whether a slave is needed, and none is there.
func (c *copies) missing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.alone
}

// await blocks until the slaves have an entry, or ctx is done. It is false when no slave has the
// entry, and one should.
func (c *copies) await(ctx context.Context, entry node.Index) bool {
	for c.needed {
		c.mu.Lock()
		copied, furthest, moved := c.copied, c.furthest, c.moved
		c.mu.Unlock()
		if copied >= entry {
			return furthest >= entry
		}
		select {
		case c.wanted <- struct{}{}:
		default:
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return furthest >= entry
		}
	}
	return true
}

// awaitSlave blocks until a slave has an entry, also while there is none, or ctx is done.
func (c *copies) awaitSlave(ctx context.Context, entry node.Index) error {
	for ctx.Err() == nil && !c.await(ctx, entry) {
		pause(ctx, idleLookInterval)
	}
	return ctx.Err()
}

// run looks after the slaves until ctx is done.
func (c *copies) run(ctx context.Context) {
	for c.needed && ctx.Err() == nil {
		select {
		case <-c.wanted:
		case <-time.After(idleLookInterval):
		case <-ctx.Done():
			return
		}
		if status, err := c.status(ctx); err == nil {
			c.look(status)
		}
		pause(ctx, lookInterval)
	}
}

// status is that of the log, but a slave has no messages in it while its store is behind: it can't
// serve those of a topic that it does not know. The store is asked last, so that it has the topics
// of all these messages.
func (c *copies) status(ctx context.Context) (node.Status, error) {
	log, err := c.messages.Status(ctx)
	if err != nil {
		return log, err
	}
	store, err := c.store.Status(ctx)
	for i, slave := range log.Peers {
		if !slices.ContainsFunc(store.Peers, func(p raft.PeerStatus) bool { return p.ID == slave.ID && p.Match >= store.Commit }) {
			log.Peers[i].Match = 0
		}
	}
	return log, err
}

// look notes how far the slaves are that can be heard.
func (c *copies) look(s node.Status) {
	copied, furthest, alone := s.Commit, node.Index(0), true
	for _, slave := range s.Peers {
		furthest = max(furthest, slave.Match)
		if s.Now.Sub(slave.Heard) < slaveTime {
			copied, alone = min(copied, slave.Match), false
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.copied, c.furthest, c.alone = copied, furthest, alone
	close(c.moved)
	c.moved = make(chan struct{})
}
