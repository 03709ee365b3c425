package kvmachine

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The leader proposes trims of the streams with Retention.RemoveConsumed (stream_sweeper.go). Each replica
// reads the consumers again when it applies one, so a consumer that was created or moved back meanwhile
// keeps its messages. A transaction that compared their revisions would never succeed on a busy stream.

// maxConsumers is part of the format: a stream with more consumers keeps its messages.
const maxConsumers = 4096

// consumerPosition matches the records that package stream writes (docs/internals/format/keys.md).
var consumerPosition = regexp.MustCompile(`^\{"generation":(\d+),"offset":(\d+)[,}]`)

// firstItem returns the first item in [from, to). Its key is nil if there is none.
type firstItem func(from, to []byte) (model.Item, error)

// consumerKinds selects consumers.
type consumerKinds bool

const allConsumers, onlyWorkers consumerKinds = false, true

// consumedOffset returns the lowest offset of a stream's consumers, and how many it has read. The offset
// is 0 without consumers, and if one has keys but no valid record. It may be starting, or being restored.
func consumedOffset(
	first firstItem, info model.StreamInfo, kinds consumerKinds,
) (offset uint64, consumers int, _ error) {
	prefix := consumerkeys.OfStream(info.Name)
	from := []byte(prefix)
	end := model.PrefixEnd(from)
	for ; consumers <= maxConsumers; consumers++ {
		item, err := first(from, end)
		if err != nil || item.Key == nil {
			return offset, consumers, err
		}
		name, _, ok := strings.Cut(string(item.Key[len(prefix):]), "/")
		key := prefix + name + "/offset"
		if !ok || len(key) > kvlimit.MaxKeyBytes {
			break
		}
		record, err := first([]byte(key), []byte(key+"\x00"))
		if err != nil {
			return 0, consumers, err
		}
		from = model.PrefixEnd([]byte(prefix + name + "/"))
		if kinds == onlyWorkers && consumerPosition.Match(record.Value) && !consumerkeys.OfWorkers(record.Value) {
			continue
		}
		if next := recordedOffset(record.Value, info); offset == 0 || next < offset {
			offset = next
		}
		if offset <= info.First {
			break
		}
	}
	return 0, consumers, nil
}

// recordedOffset returns the offset in a consumer's record, or 0 if that is no position in the stream.
func recordedOffset(record []byte, info model.StreamInfo) uint64 {
	const maxRecordBytes = 8 << 10
	match := consumerPosition.FindSubmatch(record)
	if match == nil || len(record) > maxRecordBytes || !json.Valid(record) {
		return 0
	}
	generation, _ := strconv.ParseUint(string(match[1]), 10, 64) // An overflow yields the largest number.
	offset, _ := strconv.ParseUint(string(match[2]), 10, 64)
	if (generation != 0 && generation != info.Generation) || offset > info.Next {
		return 0
	}
	return offset
}

// consumedCommand reads the trims of an entry that removes consumed messages.
func (r *cursor) consumedCommand() (trims []model.Op) {
	r.take("command", 1)
	for len(r.Rest) > 0 && r.Err == nil {
		op := model.Op{Kind: model.OpTrimStream}
		if model.OpKind(r.Rest[0]) != op.Kind {
			r.fail("operation", "expected a trim, found kind %d", r.Rest[0])
		}
		r.streamOp(&op)
		trims = append(trims, op)
	}
	return trims
}

// removeConsumed executes the trims that all consumers still allow. Like all retention, it leaves the
// revision as it is.
func (s *applier) removeConsumed(trims []model.Op) error {
	for i := range trims {
		op := &trims[i]
		v := s.streams.byName[op.Stream]
		if v == nil {
			continue
		}
		if err := s.releaseDelayed(v); err != nil {
			return err
		}
		if !v.retention.RemoveConsumed {
			continue
		}
		offset, _, err := consumedOffset(s.firstItem, v.info(), allConsumers)
		if err != nil {
			return err
		}
		if op.Offset <= offset {
			s.removeBefore(v, op)
		}
	}
	return nil
}

func (s *applier) firstItem(from, to []byte) (found model.Item, err error) {
	err = s.scan(from, to, func(item statemachine.Item) bool {
		found = model.Item{Key: bytes.Clone(item.Key), Value: bytes.Clone(item.Value)}
		return false
	})
	return found, err
}
