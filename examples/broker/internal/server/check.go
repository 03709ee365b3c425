package server

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

var (
	// errIllegal is wrapped by errors for a request that no broker would accept.
	errIllegal = errors.New("illegal request")
	// errForbidden is wrapped by errors for a request that this broker does not allow.
	errForbidden = errors.New("not allowed")
)

// numbers reads the numeric fields of a request, and keeps the first error.
type numbers struct {
	of  *remoting.Command
	err error
}

// get returns a field that must be in [least, most], or fallback if it is missing or invalid.
func (n *numbers) get(fallback, least, most int64, names ...string) int64 {
	text := n.of.Get(names...)
	if text == "" {
		return fallback
	}
	value, err := strconv.ParseInt(text, 10, 64)
	if err == nil && least <= value && value <= most {
		return value
	}
	if n.err == nil {
		n.err = fmt.Errorf("%w: expected a number from %d to %d in %s, found %.40q",
			errIllegal, least, most, names[0], text)
	}
	return fallback
}

func (n *numbers) int32(names ...string) int32 {
	return int32(n.get(0, math.MinInt32, math.MaxInt32, names...))
}

// checkNumbers returns an error if one of the fields is present and is not an integer.
func (r request) checkNumbers(names ...string) error {
	fields := numbers{of: r.Command}
	for _, name := range names {
		fields.get(0, math.MinInt64, math.MaxInt64, name)
	}
	return fields.err
}

// illegal returns the response to a request that is invalid in itself, so that a retry is useless.
func illegal(err error) *remoting.Command { return remoting.Answer(remoting.Illegal, err.Error()) }

// checkNotReserved refuses the topics that this broker or RocketMQ's uses internally. The trace
// topic is not among them, because clients write it.
func checkNotReserved(topic string) error {
	switch topic {
	case delayTopic, setAsideTopic, inheritedTopic, "RMQ_SYS_TRANS_HALF_TOPIC", "RMQ_SYS_TRANS_OP_HALF_TOPIC",
		abandonedTopic, "SELF_TEST_TOPIC", "OFFSET_MOVED_EVENT", "rmq_sys_wheel_timer":
		return fmt.Errorf("%w: topic %s is reserved for the broker", errForbidden, topic)
	}
	return nil
}

// maxKeys bounds the keys of a message. Each is a row in the index of every broker.
const maxKeys = 1024

// checkMessage refuses a message that is too large or malformed.
func checkMessage(msg *message.Message, maxBytes int) error {
	if len(msg.Body) > maxBytes {
		return fmt.Errorf("%w: the message has %d bytes, and maxMessageSize is %d", errIllegal, len(msg.Body), maxBytes)
	}
	if err := msg.Check(); err != nil {
		return err
	}
	keys := 0
	for name, value := range msg.Properties.All() {
		if value == "" {
			continue
		}
		switch name {
		case message.DelayLevel:
			if _, err := strconv.ParseInt(value, 10, 32); err != nil {
				return fmt.Errorf("%w: expected a delay level in the property DELAY, found %.40q", errIllegal, value)
			}
		case message.Keys, message.UniqueKey:
			for range strings.FieldsSeq(value) {
				keys++
			}
		}
	}
	if keys > maxKeys {
		return fmt.Errorf("%w: a message has at most %d keys, found %d", errIllegal, maxKeys, keys)
	}
	return nil
}
