package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// handOverTimeout is how long a stopping broker tries to transfer leadership.
const handOverTimeout = 2 * time.Second

// followRole makes this broker master for as long as it leads the log.
func (b *Broker) followRole(ctx context.Context) {
	var term node.Term
	end := func() {}
	defer func() { end() }()
	for seq := uint64(0); ; {
		role, err := b.messages.AwaitRole(ctx, seq)
		if err != nil {
			if errors.Is(err, node.ErrOtherCluster) {
				b.log.Error("this master has stopped, because a slave has the data of an earlier one", "err", err,
					"if_empty", datadir.EmptyMasterAdvice)
			} else if ctx.Err() == nil && !errors.Is(err, kv.ErrClosed) {
				b.log.Error("this broker has stopped; the other brokers continue", "err", err)
			}
			return
		}
		seq = role.Seq
		if role.Ready && role.Term == term {
			continue
		}
		end()
		end, term = func() {}, 0
		if role.Ready {
			term, end = role.Term, b.beginMastership(ctx, role.Term)
		} else {
			b.registrar.Update()
		}
	}
}

// stopWithStore stops this broker's replica of the log when that of the store has failed. A master
// can save no offset without its store, so another broker has to take over.
func (b *Broker) stopWithStore(ctx context.Context) {
	var role node.RoleState
	var err error
	for err == nil {
		role, err = b.store.Group().AwaitRole(ctx, role.Seq)
	}
	if ctx.Err() == nil && !errors.Is(err, kv.ErrClosed) {
		_ = b.messages.Fail(fmt.Errorf("the store beside the log has stopped: %w", err)) // followRole reports it
	}
}

// beginMastership starts a master. It returns a function that stops the master and waits for it.
func (b *Broker) beginMastership(ctx context.Context, term node.Term) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		newMaster(b, term).run(ctx)
	}()
	return func() {
		cancel()
		<-ended
	}
}

// handOver transfers leadership to another broker, which is faster than an election.
func (b *Broker) handOver() {
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	if m := b.master.Load(); m != nil {
		saving, cancel := context.WithTimeout(ctx, handOverTimeout/4)
		defer cancel()
		if err := m.progress.save(saving); err != nil {
			b.log.Warn("consumers will get the messages of the last second again", "err", err)
		}
	}
	b.store.Host().HandOver(ctx)
}
