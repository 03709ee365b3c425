package watermill

import (
	"context"
	"errors"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// ackGrace is how long a message can still be acknowledged after its attempt's context has ended.
const ackGrace = 2 * time.Second

var (
	errNacked      = errors.New("watermill: the message was rejected with Nack")
	errNotReceived = errors.New("watermill: nobody has received the message from the subscription's channel")
	errUnanswered  = errors.New("watermill: the message's context has ended without Ack or Nack")
	errInterrupted = errors.New("watermill: the message's handler was interrupted, so it will be delivered again " +
		"instead of being poisoned; nothing was written")
)

// delivery is one attempt at a message. The message's context has it as the value of deliveryKey.
type delivery struct {
	subscription, attempt context.Context
	msg                   *message.Message
	// reason is the poisonReason with which the message has arrived, if any.
	reason string
}

// deliveryKey crosses the user's handler and Watermill's middleware, which pass only the message to the publisher.
type deliveryKey struct{}

// run sends the message, and returns nil once it is acknowledged. With deadline, the message's context
// reports the deadline of the attempt.
func (d *delivery) run(out chan<- *message.Message, deadline bool) error {
	ctx, cancel := context.WithCancel(d.attempt)
	defer cancel()
	defer context.AfterFunc(d.subscription, cancel)()
	if !deadline {
		ctx = withoutDeadline{ctx}
	}
	d.reason = d.msg.Metadata[poisonReason]
	d.msg.SetContext(context.WithValue(ctx, deliveryKey{}, d))

	err := errNotReceived
	select {
	case out <- d.msg:
		err = d.awaitAck()
	case <-ctx.Done():
	}
	if err != nil && d.subscription.Err() != nil {
		// The failure may be due to the canceled context. The workers would count it, since they have not
		// canceled the attempt yet.
		return stream.Snooze(0)
	}
	return err
}

// awaitAck outlasts the subscription, because the handler may still succeed.
func (d *delivery) awaitAck() error {
	var overdue <-chan time.Time
	for ended := d.attempt.Done(); ; ended = nil {
		select {
		case <-d.msg.Acked():
			return nil
		case <-d.msg.Nacked():
			return errNacked
		case <-ended:
			overdue = time.After(ackGrace)
		case <-overdue:
			return errUnanswered
		}
	}
}

// checkPoisoning returns an error if msg is being poisoned after its subscriber has interrupted the handler.
// Otherwise each deployment would move healthy messages to the poison queue.
func checkPoisoning(msg *message.Message) error {
	d, _ := msg.Context().Value(deliveryKey{}).(*delivery)
	if d == nil || d.msg != msg || msg.Metadata[poisonReason] == d.reason {
		return nil
	}
	if d.subscription.Err() == nil && !errors.Is(d.attempt.Err(), context.Canceled) {
		return nil
	}
	select {
	case <-msg.Acked():
		return nil // It won't be delivered again, so the poison queue gets the only copy.
	default:
		return errInterrupted
	}
}

// withoutDeadline hides noTimeout from code that sets its own limit if a context has none.
type withoutDeadline struct{ context.Context }

func (withoutDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }
