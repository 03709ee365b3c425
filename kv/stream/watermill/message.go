package watermill

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/delay"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/internal/tickmark"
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
	// poisonReason is middleware.ReasonForPoisonedKey. Importing that package would link further modules.
	poisonReason = "reason_poisoned"
	// spareHeaderBytes is what a cut reason leaves for metadata that is added later, as by a requeuer.
	spareHeaderBytes = 1 << 10
)

// reserved reports whether a header is not metadata.
func reserved(name string) bool {
	switch name {
	case uuidHeader, consumerkeys.AtHeader, consumerkeys.AfterHeader, consumerkeys.OptionalHeader, tickmark.Header:
		return true
	}
	return false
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
		value := msg.Metadata[name]
		if name == poisonReason {
			value = fittingReason(msg)
		}
		opts = append(opts, stream.Header(name, value))
	}
	if text := msg.Metadata[delay.DelayedUntilKey]; text != "" {
		until, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return nil, &model.InvalidError{Field: "metadata " + delay.DelayedUntilKey, Problem: err.Error()}
		}
		due := until.Add(time.Second) // Watermill has rounded it down.
		// A delivered message keeps its metadata. In a copy, even a delay that is over would hold back the
		// retention of a stream without workers.
		if due.After(time.Now()) {
			opts = append(opts, stream.At(due))
		}
	}
	return opts, nil
}

// fittingReason returns as much of a poisoned message's reason as the limit on headers allows. The reason is
// the text of any error, and a message that can't be poisoned blocks its key.
func fittingReason(msg *message.Message) string {
	reason := msg.Metadata[poisonReason]
	size := len(uuidHeader) + len(msg.UUID) + len(consumerkeys.AtHeader) + len(time.RFC3339Nano)
	for name, value := range msg.Metadata {
		size += len(name) + len(value)
	}
	if size <= kvlimit.MaxHeaderBytes {
		return reason
	}
	keep := len(reason) - (size - kvlimit.MaxHeaderBytes) - spareHeaderBytes
	return strings.ToValidUTF8(reason[:max(keep, 0)], "")
}

// fromStream converts a message. One that was appended without Watermill gets its idempotency key as UUID.
func fromStream(m stream.Message) *message.Message {
	msg := message.NewMessage("", m.Body)
	hasUUID := false
	for _, h := range m.Headers {
		if h.Name == uuidHeader {
			msg.UUID = h.Value
			hasUUID = true
		} else if !reserved(h.Name) {
			msg.Metadata.Set(h.Name, h.Value)
		}
	}
	if !hasUUID {
		msg.UUID = m.IdempotencyKey()
	}
	return msg
}
