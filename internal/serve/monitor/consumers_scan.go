package monitor

import (
	"context"
	"encoding/json"
	"regexp"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The limits of what one scrape reads from a store; see docs/reference/limits.md.
const (
	maxConsumerKeys  = 10_000
	maxConsumerBytes = 4 << 20
)

// Package stream writes the keys of consumers (docs/internals/format.md), and this package may not import it.
// Its TestMetricsAgreeWithTheListOfConsumers checks that both read them alike.
var consumerRecordKey = regexp.MustCompile(`^` + consumerkeys.Prefix + `([^@]+)@([\w.-]{1,128})/offset$`)

// summarizeConsumers reads a bounded part of what a machine has applied. It may wait for the disk.
func summarizeConsumers(m *kvmachine.Machine) (ConsumerSummary, error) {
	storePaused, _, err := consumerkeys.StorePaused(context.Background(), m)
	if err != nil {
		return ConsumerSummary{}, err
	}
	var summary ConsumerSummary
	var parked consumerkeys.Counts
	var keys, size int
	for item, err := range consumerkeys.Scan(context.Background(), m, consumerkeys.Prefix) {
		if err != nil {
			return ConsumerSummary{}, err
		}
		keys++
		size += len(item.Key) + len(item.Value) + kvlimit.ItemOverheadBytes
		if keys > maxConsumerKeys || size > maxConsumerBytes {
			summary.Truncated = true
			break
		}
		parked.Add(item)
		match := consumerRecordKey.FindSubmatch(item.Key)
		if match == nil {
			continue
		}
		name := consumerkeys.StreamName(string(match[1]))
		if model.ValidateStream(name) != nil {
			continue
		}
		stream, err := kvmachine.Stream(m, name)
		if err != nil {
			return ConsumerSummary{}, err
		}
		lag, failing := consumerState(item.Value, &parked, stream.Info)
		messages := ConsumerMessages{Lag: lag, Retrying: parked.Retrying, Delayed: parked.Delayed, Dead: parked.Dead}
		if parked.Paused || storePaused {
			messages.Paused = lag
		}
		summary.Add(string(match[2]), messages)
		if failing {
			summary.Failing++
		}
	}
	return summary, nil
}

// consumerState returns the Lag that stream.Consumers reports for a record, and whether it reports
// an Error.
func consumerState(record []byte, parked *consumerkeys.Counts, info model.StreamInfo) (lag uint64, failing bool) {
	var r struct {
		Generation uint64
		Offset     *uint64
		Error      string
	}
	invalid := json.Unmarshal(record, &r) != nil || r.Offset == nil
	if deleted := r.Generation != 0 && r.Generation != info.Generation; invalid || deleted {
		return info.Next, true
	}
	return parked.Lag(info.Next - min(*r.Offset, info.Next)), r.Error != "" || *r.Offset < info.First
}
