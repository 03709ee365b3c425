package server

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/arrivals"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maxLinger is the maximum time that a batch waits for more messages.
const maxLinger = 2 * time.Millisecond

// write appends messages to the log, a batch at a time, until ctx is done. Only write assigns
// offsets, so the messages of a queue are in the log in offset order.
//
// A batch costs each broker a flush, whatever its size. Producers that were just answered are about
// to send again, so the next batch waits for most of them, at most for as long as the last one
// took. A lone producer never waits.
func (m *master) write(ctx context.Context) {
	defer m.arrivals.Close()
	for {
		m.arrivals.Await(ctx, 1, nil)
		if ctx.Err() != nil {
			return
		}
		batch, began := m.arrivals.Take(), time.Now()
		err := m.storeBatch(ctx, batch)
		waiting, _ := m.arrivals.Length()
		m.countBatch(batch, err)
		arrivals.Answer(batch, err)
		m.arrivals.Await(ctx, waiting+len(batch)*7/8, time.After(min(time.Since(began), maxLinger)))
	}
}

// ackOf returns the strongest acknowledgement that the arrivals ask for.
func ackOf(batch []*arrivals.Arrival) node.Ack {
	ack := node.AckLeader
	for _, a := range batch {
		if ack == node.AckLeader || a.Ack == node.AckAll {
			ack = a.Ack
		}
	}
	return ack
}

// submit assigns offsets to messages, and submits them to the log.
func (m *master) submit(ctx context.Context, batch []*arrivals.Arrival, ack node.Ack) (node.Receipt, error) {
	var records [][]byte
	var given []*tail
	for _, a := range batch {
		for i, msg := range a.Messages {
			t := m.tail(topics.Queue{Topic: msg.Topic, ID: msg.Queue})
			t.next = max(t.next, m.promotions*promotionOffsets)
			msg.Offset = t.next
			message.SetOffset(a.Records[i], t.next)
			message.SetEra(a.Records[i], m.era)
			t.next++
			given = append(given, t)
		}
		records = append(records, a.Records...)
	}
	pending, err := m.messages.Append(ctx, node.AppendOptions{Ack: ack, Async: true}, records...)
	for _, t := range given {
		if err != nil {
			t.next--
		} else {
			m.progress.set(t.key, t.next)
		}
	}
	return pending, err
}

// storeBatch stores messages, and sets their offsets and log positions.
func (m *master) storeBatch(ctx context.Context, batch []*arrivals.Arrival) error {
	ack := ackOf(batch)
	stored, err := m.submit(ctx, batch, ack)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	if err := stored.Wait(ctx); err != nil {
		return err
	}
	if stored.Term != m.term { // another broker was master in between, and may have assigned the same offsets
		return fmt.Errorf("%w: the master has changed", node.ErrUncertain)
	}
	count := 0
	for _, a := range batch {
		for i, msg := range a.Messages {
			position := int64(stored.Entry(count).Position) + raft.RecordHeaderSize
			msg.Position = message.PhysicalOffset(a.Records[i], position)
			count++
		}
	}
	if ack != node.AckLeader && !m.slaves.await(ctx, stored.Index) {
		return errNotCopied
	}
	return nil
}
