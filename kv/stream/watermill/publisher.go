package watermill

import (
	"sync"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// NewPublisher returns a publisher that appends to the streams of db, and creates them if necessary.
//
// Each call of Publish is one txn.Update, with the context of the first message. It has the limits and
// errors of a transaction, and returns when all messages are durable. Metadata is limited by
// model.MaxHeaders and model.MaxHeaderBytes. Close does nothing.
func NewPublisher(db model.DB) message.Publisher { return publisher{db} }

type publisher struct{ db model.DB }

func (p publisher) Publish(topic string, messages ...*message.Message) error {
	if len(messages) == 0 {
		return nil
	}
	return txn.Update(messages[0].Context(), p.db, func(tx *txn.Tx) error {
		return NewTxPublisher(tx).Publish(topic, messages...)
	})
}

func (publisher) Close() error { return nil }

// NewTxPublisher returns a publisher whose messages are appended if and when tx commits, so that they
// need no outbox. An error of Publish also makes tx fail. Once the transaction's function has returned,
// Publish fails with txn.ErrDone. Close does nothing.
//
// Calls of Publish may run concurrently with each other, but not with other uses of tx.
func NewTxPublisher(tx *txn.Tx) message.Publisher { return &txPublisher{tx: tx} }

type txPublisher struct {
	mu sync.Mutex
	tx *txn.Tx
}

func (p *txPublisher) Publish(topic string, messages ...*message.Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.tx.Err(); err != nil {
		return err
	}
	to := stream.New[[]byte](topic)
	for _, msg := range messages {
		opts, err := appendOptions(msg)
		p.tx.Fail(err)
		to.Append(p.tx, msg.Payload, opts...)
	}
	return p.tx.Err()
}

func (*txPublisher) Close() error { return nil }
