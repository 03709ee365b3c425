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

// Leading is the key that kv.Store.WhileLeading writes before each start of its function. Its mod revision is the
// token. Because of its prefix and suffix, no undo or restore from a file writes it, and such a restore ignores it when
// it checks that the store is empty.
const Leading = Prefix + "%leading/~running"

// These headers delay a message for workers: by a Go duration from its Time, or until a time in RFC 3339.
const (
	AfterHeader = "@ledgerkv/delay"
	AtHeader    = "@ledgerkv/due"
)

// OptionalHeader lists the fields that the type of a typed message omits when they are empty, with commas between them.
const OptionalHeader = "@ledgerkv/optional"

// recordName follows a consumer's prefix in the key whose presence means that the consumer exists.
const recordName = "offset"

// PausedName follows a consumer's prefix in the key that exists while its workers are paused. It sorts before
// recordName, so a scan has seen it when it reaches the record.
const PausedName = "is-paused"

// BodyDir follows a consumer's prefix in the keys that hold copies of messages.
const BodyDir = "work/body/"

// DeadDir follows a consumer's prefix in the keys of dead letters, which end with their IDs in 16 hexadecimal digits.
const DeadDir = "work/dead/"

// IsBody reports whether a key holds a part of a copied message.
func IsBody(key []byte) bool {
	return Has(key) && bytes.HasPrefix(key[len(consumerPrefix.Find(key)):], []byte(BodyDir))
}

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

// OfPeriodic returns the prefix of a periodic job's keys. It lies under Prefix, so that an undo, which leaves the
// stream as it is, does not repeat a tick. It lies under no result of OfStream, since a key there without a record
// would stop the retention RemoveConsumed.
func OfPeriodic(stream, name string) string {
	return Prefix + escapeStream.Replace(stream) + "%periodic@" + name + "/"
}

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
	at, ok := positionOf(past)
	if !ok {
		return nil
	}
	if _, err := db.Get(ctx, past.Key); !errors.Is(err, model.ErrNotFound) {
		return err
	}
	exists, err := at.existsIn(ctx, db)
	if exists {
		l[string(consumerPrefix.Find(past.Key))] = true
	}
	return err
}

// position is a consumer's place in its stream.
type position struct {
	stream             string
	Generation, Offset uint64
}

// positionOf decodes a record. ok is false if no consumer has written the item.
func positionOf(record model.Item) (at position, ok bool) {
	if !IsRecord(record.Key) || json.Unmarshal(record.Value, &at) != nil {
		return at, false
	}
	stream, err := url.PathUnescape(string(consumerPrefix.FindSubmatch(record.Key)[1]))
	at.stream = stream
	return at, err == nil && model.ValidateStream(stream) == nil
}

func (at position) existsIn(ctx context.Context, db model.DB) (bool, error) {
	info, err := db.Stream(at.stream).Info(ctx)
	if errors.Is(err, model.ErrNoStream) || errors.Is(err, model.ErrUnsupported) {
		return false, nil
	}
	return err == nil && info.Generation == at.Generation && at.Offset <= info.Next, err
}

// Needs reports whether a past key is part of a lost consumer. A key with a lease is not, since it
// belongs to a running instance.
func (l Lost) Needs(key []byte, lease model.LeaseID) bool {
	return lease == 0 && l[string(consumerPrefix.Find(key))]
}

// DeleteOthers deletes all keys that are not under Prefix. It is atomic for up to kvlimit.MaxDeleteKeys keys.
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

// transient matches what follows a consumer's prefix in the keys that its instances keep only while they run.
var transient = regexp.MustCompile(`^(~running$|instances/|work/live/|work/claims/)`)

// IsTransient reports whether a key belongs to a running instance of a consumer, and holds no job or offset.
func IsTransient(key []byte) bool {
	return Has(key) && transient.Match(key[len(consumerPrefix.Find(key)):])
}
