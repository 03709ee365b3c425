package server

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/arrivals"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
)

// appendTimeout is the timeout for appending a message to the log. By default, clients wait 3 s and
// then resend the message.
const appendTimeout = 3 * time.Second

// appendAsync stores messages in order, and sets their offsets and positions. All messages enter
// the log this way: new ones, delayed ones, and those that a consumer sends back. from is nil for
// the broker's own messages. It blocks only while from has its share of the queue. stored is called
// once, with the outcome, and must not block.
func (m *master) appendAsync(from *remoting.Conn, ack node.Ack, messages []*message.Message, stored func(error)) {
	if ack != node.AckLeader && m.slaves.missing() {
		stored(errNoSlave)
		return
	}
	a := &arrivals.Arrival{From: from, Messages: messages, Ack: ack, Stored: stored}
	if from != nil {
		a.Host = m.quotaHost(from)
	}
	for _, msg := range messages {
		msg.Stored, msg.StoreHost = time.Now(), m.storeHost()
		record, err := msg.Append(nil)
		if err != nil {
			stored(err)
			return
		}
		a.Records, a.Bytes = append(a.Records, record), a.Bytes+len(record)
	}
	if err := m.arrivals.Add(a); err != nil {
		stored(err)
	}
}

// append is appendFrom for the broker's own messages.
func (m *master) append(ctx context.Context, ack node.Ack, messages ...*message.Message) error {
	return m.appendFrom(ctx, nil, ack, messages...)
}

// appendFrom calls appendAsync and waits for the outcome.
func (m *master) appendFrom(
	ctx context.Context, from *remoting.Conn, ack node.Ack, messages ...*message.Message,
) error {
	stored := make(chan error, 1)
	m.appendAsync(from, ack, messages, func(err error) { stored <- err })
	select {
	case err := <-stored:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", node.ErrUncertain, ctx.Err())
	}
}

// parseRecord extracts the fields that the index needs from a log entry.
func parseRecord(body []byte, found *topics.Message) bool {
	record, _, err := message.Look(body)
	if err != nil {
		return false // a master's first entry, or one from DLedger's client
	}
	found.Topic, found.Queue, found.Offset = record.Topic, record.Queue, record.Offset
	for property := range bytes.SplitSeq(record.Properties, []byte(message.ValueEnd)) {
		if name, value, _ := bytes.Cut(property, []byte(message.NameEnd)); string(name) == message.Keys ||
			string(name) == message.UniqueKey {
			for key := range bytes.FieldsSeq(value) {
				found.Keys = append(found.Keys, key)
			}
		}
	}
	return true
}

// read appends the record at p to dst, in the form that clients expect.
func (b *Broker) read(dst []byte, p topics.Place) ([]byte, error) {
	record, err := b.index.Body(p)
	if err != nil {
		return dst, err
	}
	begin := len(dst)
	dst = append(dst, record...)
	message.SetPosition(dst[begin:], message.PhysicalOffset(record, int64(p.Position)))
	message.ClearLayoutFlags(dst[begin:])
	return dst, nil
}
