package server

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/arrivals"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/stats"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// viewBrokerStats asks for the last minute, hour and day of one series.
const viewBrokerStats remoting.Code = 315

// countBatch counts a batch with the outcome of storeBatch.
func (m *master) countBatch(batch []*arrivals.Arrival, err error) {
	if err != nil && !errors.Is(err, errNotCopied) { // consumers receive what only the slave lacks
		failed := 0
		for _, a := range batch {
			failed += len(a.Messages)
		}
		m.stats.AddFailed(failed)
		return
	}
	now := time.Now()
	m.stats.AddStored(func(yield func(stats.Put) bool) {
		for _, a := range batch {
			var put stats.Put
			for i, msg := range a.Messages {
				put.Messages, put.Bytes = put.Messages+1, put.Bytes+len(a.Records[i])
				if i+1 < len(a.Messages) && a.Messages[i+1].Topic == msg.Topic {
					continue
				}
				put.Topic, put.Took = msg.Topic, now.Sub(msg.Stored)
				if !yield(put) {
					return
				}
				put = stats.Put{}
			}
		}
	})
}

// countSentBack counts a failed message under the topic to which it was first sent.
func (m *master) countSentBack(failed *message.Message, group string) {
	topic := failed.Topic
	if first := failed.Properties.Get(message.RetryTopic); names.Topic(first) == nil {
		topic = first
	}
	m.stats.AddSentBack(topic, group)
}

// statsItem is RocketMQ's BrokerStatsItem.
type statsItem struct {
	Sum     int64   `json:"sum"`
	Rate    float64 `json:"tps"`
	PerCall float64 `json:"avgpt"`
}

// viewStats returns a series by RocketMQ's name and key. The key is the cluster's name, a topic, or
// TOPIC@GROUP.
func (b *Broker) viewStats(r request) *remoting.Command {
	name, key := r.Get("statsName"), r.Get("statsKey")
	topic, group, _ := strings.Cut(key, "@")
	if twice, ok := strings.CutPrefix(key, names.RetryPrefix); ok { // The group's name may contain "@".
		if half := twice[:len(twice)/2]; twice == half+"@"+half {
			topic = names.RetryPrefix + half
			group = half
		}
	}
	var s stats.Series
	switch name {
	case "TOPIC_PUT_NUMS", "TOPIC_PUT_SIZE":
		s = b.stats.Stored(key)
	case "GROUP_GET_NUMS", "GROUP_GET_SIZE":
		s = b.stats.Delivered(topic, group)
	case "SNDBCK_PUT_NUMS":
		s = b.stats.SentBack(topic, group)
	case "BROKER_PUT_NUMS":
		s, _ = b.stats.Broker()
	case "BROKER_GET_NUMS":
		_, s = b.stats.Broker()
	}
	if s.Messages == 0 || (strings.HasPrefix(name, "BROKER_") && key != b.config.Cluster) {
		// The tools take this code for "no traffic".
		return remoting.Answer(remoting.SystemError, fmt.Sprintf("The stats <%.64s> <%.400s> not exist", name, key))
	}
	item := func(w stats.Window) statsItem {
		sum, rate := w.Messages, w.Rate
		if strings.HasSuffix(name, "_SIZE") {
			sum, rate = w.Bytes, w.ByteRate
		}
		return statsItem{sum, rate, float64(sum) / float64(cmp.Or(w.Calls, 1))}
	}
	return answerJSON(map[string]statsItem{
		"statsMinute": item(s.Minute), "statsHour": item(s.Hour), "statsDay": item(s.Day),
	})
}
