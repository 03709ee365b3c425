package server

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

func isNotFound(err error) bool { return errors.Is(err, kv.ErrNotFound) }

// queryByKey returns the newest messages of a topic that have a key, in the order of the log.
func (b *Broker) queryByKey(r request) *remoting.Command {
	if err := names.Topic(r.Get("topic")); err != nil {
		return refusal(err)
	}
	if b.settings.entry(r.Get("topic")).Deleted {
		return remoting.Answer(remoting.QueryNotFound, "the topic was deleted")
	}
	query := topics.KeyQuery{Topic: r.Get("topic"), Key: r.Get("key"), Limit: int(max(1, min(r.Int("maxNum"), 64)))}
	if begin := r.Int("beginTimestamp"); begin > 0 {
		query.From = time.UnixMilli(begin)
	}
	if end := r.Int("endTimestamp"); end > 0 && end < 1<<53 {
		query.To = time.UnixMilli(end + 1)
	}
	places, err := b.index.ByKey(query)
	if err != nil {
		return refusal(err)
	}
	answer := done().Set("indexLastUpdateTimestamp", time.Now().UnixMilli()).
		Set("indexLastUpdatePhyoffset", int64(b.messages.Ledger().End()))
	size := 0
	for i, p := range places {
		if size += p.Length; size > pullBytes && i > 0 {
			places = places[:i]
			break
		}
	}
	for _, p := range slices.Backward(places) {
		if answer.Body, err = b.read(answer.Body, p); err != nil {
			return refusal(err)
		}
	}
	if len(answer.Body) == 0 {
		return remoting.Answer(remoting.QueryNotFound, "no message has the key")
	}
	return answer
}

// viewMessage returns a message by its ID. The client sends the log position that the ID contains.
func (b *Broker) viewMessage(r request) *remoting.Command {
	fields := numbers{of: r.Command}
	position := fields.get(0, 0, math.MaxInt64, "offset")
	if fields.err != nil {
		return refusal(fields.err)
	}
	msg, record, err := b.findMessage(position)
	if err != nil {
		return refusal(err)
	}
	answer := done()
	answer.Body = slices.Clone(record)
	if e := b.settings.entry(msg.Topic); e.Deleted || msg.Offset < e.Floors[msg.Queue] {
		return refusal(fmt.Errorf("the message at %d was deleted with topic %s", position, msg.Topic))
	}
	message.SetPosition(answer.Body, position)
	message.ClearLayoutFlags(answer.Body)
	return answer
}
