package raft

import (
	"errors"
	"fmt"
	"time"
)

// The defaults of Config. docs/internals/safety.md ("Times") explains how they were chosen.
const (
	defaultElectionTimeout     = 500 * time.Millisecond
	DefaultHeartbeatInterval   = 75 * time.Millisecond
	defaultMaxAppendBytes      = 1 << 20
	DefaultMaxInflightBytes    = 16 << 20
	defaultMaxInflightMessages = 256
	defaultMaxUncommittedBytes = 64 << 20
	DefaultStallTimeout        = 500 * time.Millisecond
	defaultCommitTimeout       = time.Second
	defaultPreferenceDelay     = 5 * time.Second
)

// Config holds the settings of a [Core]. Zero values mean the defaults.
type Config struct {
	// ID is the node this core runs on. It is required.
	ID NodeID
	// Seed seeds the core's only source of randomness, which picks the election timeouts.
	Seed uint64
	// Boot distinguishes the restarts of a replica: use a new value each time that the replica
	// starts. Boot is part of every [ReadID] that the core creates, and is mixed into the random
	// election timeouts.
	Boot uint64
	// ElectionTimeout determines how soon a failure is detected. It does not apply while an idle
	// group has stopped its heartbeats (see QuietAfter). A voter starts an election if it has not
	// heard from a leader for a random time between one and two timeouts. The voter waits longer if
	// other voters have a higher priority, or if its disk is stalled or full. A leader steps down if
	// it has not heard from a quorum for one timeout. Default 500 ms.
	ElectionTimeout time.Duration
	// LeaderTimeout, if it is longer than ElectionTimeout, lets a leader outlast a pause. A voter whose
	// connection to the leader is intact waits for LeaderTimeout plus up to one ElectionTimeout, and a
	// leader waits for LeaderTimeout to hear from a quorum. The first election, a retry, and the election
	// after [Core.Unreachable] take no longer. The default and the minimum are ElectionTimeout.
	LeaderTimeout time.Duration
	// HeartbeatInterval is the time between a leader's periodic heartbeats. It must not exceed a
	// third of ElectionTimeout. Default 75 ms.
	HeartbeatInterval time.Duration
	// MaxAppendBytes limits the total size of the encoded entries in one append message. The size is
	// an estimate (docs/internals/safety.md, "Sizes"), and a single entry may exceed the limit. Default 1 MiB.
	MaxAppendBytes uint64
	// MaxInflightBytes and MaxInflightMessages limit the total size and the number of the append
	// messages that one peer has not acknowledged. At either limit, the leader pauses sending entries
	// to that peer. MaxInflightBytes defaults to 16 MiB, and MaxInflightMessages to 256.
	MaxInflightBytes    uint64
	MaxInflightMessages int
	// MaxUncommittedBytes limits the estimated size of a leader's uncommitted entries. Propose
	// returns ErrBusy for a batch that would exceed the limit, unless all earlier entries are
	// committed. Default 64 MiB.
	MaxUncommittedBytes uint64
	// LogOnly is true if the group has no state machine. If a peer in such a group needs entries that
	// the leader has trimmed, the leader sends no snapshot. It sends only its [Base], which says
	// where its log begins.
	LogOnly bool
	// StallTimeout is how long a leader's disk may have unflushed data without making any of it
	// durable. After that time, the leader tries to transfer leadership to an up-to-date voter. If
	// the leader has unflushed entries, that voter must have more of the log on disk than the leader.
	// If the voter's disk is slow too, the leader waits eight times as long as that takes to flush, up to 16 s.
	// Default 500 ms.
	StallTimeout time.Duration
	// CommitTimeout is how long a leader may have uncommitted entries without committing any. After
	// that time, the leader steps down and delays its own next election, unless it is the only voter.
	// Each such step-down doubles the timeout that this node uses, up to 8 times CommitTimeout. The
	// timeout is reset when the node commits an entry as leader. CommitTimeout must be at least
	// ElectionTimeout. The default is 1 s or ElectionTimeout plus LeaderTimeout, whichever is longer. The leader
	// stays while a quorum is still receiving the entries; see [Core.Receiving]. If CommitTimeout is 0, it
	// also stays for up to 16 s while every quorum has a stalled replica.
	CommitTimeout time.Duration
	// PreferenceDelay is how long a leader waits before it transfers leadership to a voter of higher
	// priority. That voter must have been reachable and caught up for this long, and the leader must
	// have led for this long. The leader backs off if the transfer fails, or if leadership soon
	// returns to this node. Each backoff doubles the wait before the next attempt, up to 64 times
	// PreferenceDelay. Default 5 s.
	PreferenceDelay time.Duration
	// LeaseDuration, if not 0, enables leader leases, which [Core.LeaseRead] requires. The leader
	// then uses heartbeats to ask its followers not to vote for another node for this long.
	// LeaseDuration must not exceed ElectionTimeout, and LeaseDuration minus ClockDrift must exceed
	// HeartbeatInterval. LeaseDuration must be the same on every node of the group. Before you
	// restart a node with a lower value or 0, keep the node stopped for the old LeaseDuration.
	LeaseDuration time.Duration
	// ClockDrift is how far the monotonic clocks of two nodes may drift apart during one
	// LeaseDuration. The default is a tenth of LeaseDuration.
	ClockDrift time.Duration
	// QuietAfter, if not 0, is how long a group must be idle before it becomes quiet, which means
	// that it stops sending heartbeats. For the group to become quiet, all peers must also be caught
	// up, and no voter may have a higher priority than the leader. A quiet group has no heartbeats or
	// election timers, so the caller must detect dead nodes itself; see docs/internals/safety.md, "Quiet
	// groups". QuietAfter must be 0 or at least HeartbeatInterval.
	QuietAfter time.Duration
}

// withDefaults replaces zero values with the defaults.
func (c Config) withDefaults() Config {
	orDefault(&c.ElectionTimeout, defaultElectionTimeout)
	orDefault(&c.LeaderTimeout, c.ElectionTimeout)
	orDefault(&c.HeartbeatInterval, DefaultHeartbeatInterval)
	orDefault(&c.MaxAppendBytes, defaultMaxAppendBytes)
	orDefault(&c.MaxInflightBytes, DefaultMaxInflightBytes)
	orDefault(&c.MaxInflightMessages, defaultMaxInflightMessages)
	orDefault(&c.MaxUncommittedBytes, defaultMaxUncommittedBytes)
	orDefault(&c.StallTimeout, DefaultStallTimeout)
	orDefault(&c.CommitTimeout, max(defaultCommitTimeout, c.ElectionTimeout+c.LeaderTimeout))
	orDefault(&c.PreferenceDelay, defaultPreferenceDelay)
	orDefault(&c.ClockDrift, c.LeaseDuration/10)
	return c
}

func orDefault[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

// Validate checks the settings, with defaults applied, and returns all problems in one error.
func (c Config) Validate() error {
	var errs []error
	if err := c.ID.Validate(); err != nil {
		errs = append(errs, err)
	}
	d := c.withDefaults()
	if min(d.StallTimeout, d.CommitTimeout, d.PreferenceDelay, d.LeaseDuration, d.ClockDrift, d.QuietAfter) < 0 ||
		d.ElectionTimeout < 0 || d.HeartbeatInterval < 0 || d.MaxInflightMessages < 0 {
		errs = append(errs, errors.New("raft: a time or number is negative; use 0 for the default"))
	}
	if d.HeartbeatInterval > d.ElectionTimeout/3 {
		errs = append(errs, fmt.Errorf("raft: HeartbeatInterval is %s, expected at most a third of ElectionTimeout %s",
			d.HeartbeatInterval, d.ElectionTimeout))
	}
	if d.LeaderTimeout < d.ElectionTimeout {
		errs = append(errs, fmt.Errorf("raft: LeaderTimeout is %s, expected at least ElectionTimeout %s",
			d.LeaderTimeout, d.ElectionTimeout))
	}
	if d.CommitTimeout < d.ElectionTimeout {
		errs = append(errs, fmt.Errorf("raft: CommitTimeout is %s, expected at least ElectionTimeout %s",
			d.CommitTimeout, d.ElectionTimeout))
	}
	if d.LeaseDuration > d.ElectionTimeout ||
		d.LeaseDuration > 0 && d.LeaseDuration-d.ClockDrift <= d.HeartbeatInterval {
		errs = append(errs, fmt.Errorf("raft: LeaseDuration is %s, expected at most ElectionTimeout %s "+
			"and, less ClockDrift %s, more than HeartbeatInterval %s",
			d.LeaseDuration, d.ElectionTimeout, d.ClockDrift, d.HeartbeatInterval))
	}
	if d.QuietAfter > 0 && d.QuietAfter < d.HeartbeatInterval {
		errs = append(errs, fmt.Errorf("raft: QuietAfter is %s, expected at least HeartbeatInterval %s",
			d.QuietAfter, d.HeartbeatInterval))
	}
	return errors.Join(errs...)
}
