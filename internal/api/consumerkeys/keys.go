package consumerkeys

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Prefix begins every key of a consumer.
const Prefix = "@consumers/"

// These headers delay a message for workers: by a Go duration from its Time, or until a time in RFC 3339.
const (
	AfterHeader = "@ledgerkv/delay"
	AtHeader    = "@ledgerkv/due"
)

// recordName follows a consumer's prefix in the key whose presence means that the consumer exists.
const recordName = "offset"

// consumerPrefix matches the prefix of one consumer's keys, and captures the escaped name of its stream.
var consumerPrefix = regexp.MustCompile(`^` + Prefix + `([^@]+)@[^/]+/`)

// Slashes stay as they are, so that one access rule covers the consumers of all streams with a prefix.
var (
	escapeStream   = strings.NewReplacer("%", "%25", "@", "%40")
	unescapeStream = strings.NewReplacer("%25", "%", "%40", "@")
)

// StreamName returns the name of a stream, given its escaped form in a key.
func StreamName(escaped string) string { return unescapeStream.Replace(escaped) }

// OfStream returns the prefix of the keys of all consumers of a stream.
func OfStream(stream string) string { return Prefix + escapeStream.Replace(stream) + "@" }

// Has reports whether a key or a prefix lies under Prefix.
func Has(key []byte) bool { return bytes.HasPrefix(key, []byte(Prefix)) }

// IsRecord reports whether a key holds a consumer's offset. Restore it after the consumer's other keys,
// so that the consumer is still lost after an interruption.
func IsRecord(key []byte) bool {
	return Has(key) && string(key[len(consumerPrefix.Find(key)):]) == recordName
}

// Others returns the two ranges of all keys that are not under Prefix.
func Others() [2]model.Span {
	return [2]model.Span{{To: []byte(Prefix)}, {From: model.PrefixEnd([]byte(Prefix))}}
}

// Lost is a set of consumers that are missing in a store which still has their streams.
type Lost map[string]bool

// Consider adds a consumer if past is its record in an earlier state, and the consumer is lost.
func (l Lost) Consider(ctx context.Context, db model.DB, past model.Item) error {
	var at struct{ Generation, Offset uint64 }
	if !IsRecord(past.Key) || json.Unmarshal(past.Value, &at) != nil {
		return nil
	}
	match := consumerPrefix.FindSubmatch(past.Key)
	stream, err := url.PathUnescape(string(match[1]))
	if err != nil || model.ValidateStream(stream) != nil {
		return nil // No consumer has written this key.
	}
	if _, err := db.Get(ctx, past.Key); !errors.Is(err, model.ErrNotFound) {
		return err
	}
	info, err := db.Stream(stream).Info(ctx)
	if errors.Is(err, model.ErrNoStream) || errors.Is(err, model.ErrUnsupported) {
		return nil
	}
	if err == nil && info.Generation == at.Generation && at.Offset <= info.Next {
		l[string(match[0])] = true
	}
	return err
}

// Needs reports whether a past key is part of a lost consumer. A key with a lease is not, since it
// belongs to a running instance.
func (l Lost) Needs(key []byte, lease model.LeaseID) bool {
	return lease == 0 && l[string(consumerPrefix.Find(key))]
}

// DeleteOthers deletes all keys that are not under Prefix. It is atomic for up to model.MaxDeleteKeys keys.
func DeleteOthers(ctx context.Context, db model.DB) (all model.DeleteResult, _ error) {
	spans := Others()
	both, err := db.Txn(ctx, model.Do(
		model.DeleteRange(spans[0].From, spans[0].To), model.DeleteRange(spans[1].From, spans[1].To)))
	if err == nil {
		all.Deleted = both.Results[0].Deleted + both.Results[1].Deleted
		all.Revision = both.Revision
	}
	if !errors.Is(err, model.ErrTooLarge) {
		return all, err
	}
	for _, span := range spans {
		part, err := db.DeleteRange(ctx, span.From, span.To)
		if err != nil && all.Deleted > 0 {
			err = fmt.Errorf("%d keys were deleted, and then: %w", all.Deleted, fault.Reason(err))
		}
		if err != nil {
			return all, err
		}
		all.Deleted += part.Deleted
		all.Revision = part.Revision
	}
	return all, nil
}
