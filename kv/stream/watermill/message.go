package watermill

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/delay"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/ledgerkv/ledgerkv/internal/api/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// Key is the name of the metadata that sets a message's [stream.Key]. Messages with different keys are
// delivered in parallel, and those with an empty key have no order. Messages without this metadata
// share one key, so each waits two commits for the one before it.
const Key = "ledgerkv-key"

const (
	sharedKey  = "_watermill"
	uuidHeader = "_watermill_message_uuid"
)

// reserved reports whether a header is not metadata.
func reserved(name string) bool {
	return name == uuidHeader || name == consumerkeys.AtHeader || name == consumerkeys.AfterHeader
}

// appendOptions returns the key, the headers and the delay of a message.
func appendOptions(msg *message.Message) ([]stream.AppendOption, error) {
	key, ok := msg.Metadata[Key]
	if !ok {
		key = sharedKey
	}
	opts := []stream.AppendOption{stream.Key(key), stream.Header(uuidHeader, msg.UUID)}
	for _, name := range slices.Sorted(maps.Keys(msg.Metadata)) {
		if reserved(name) {
			return nil, &model.InvalidError{Field: "metadata " + name, Problem: "the name is reserved; use another"}
		}
		opts = append(opts, stream.Header(name, msg.Metadata[name]))
	}
	if text := msg.Metadata[delay.DelayedUntilKey]; text != "" {
		until, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return nil, &model.InvalidError{Field: "metadata " + delay.DelayedUntilKey, Problem: err.Error()}
		}
		opts = append(opts, stream.At(until.Add(time.Second))) // Watermill has rounded it down.
	}
	return opts, nil
}

// fromStream converts a message. One that was appended without Watermill gets its position as UUID.
func fromStream(m stream.Message) *message.Message {
	msg := message.NewMessage(fmt.Sprintf("%s/%d/%d", m.Stream, m.Revision, m.Offset), m.Body)
	for _, h := range m.Headers {
		if h.Name == uuidHeader {
			msg.UUID = h.Value
		} else if !reserved(h.Name) {
			msg.Metadata.Set(h.Name, h.Value)
		}
	}
	return msg
}
