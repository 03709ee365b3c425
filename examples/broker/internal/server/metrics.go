package server

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/adminport"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/stats"
)

const (
	// maxLabeled bounds the topics in /metrics, and also the pairs of a consumer group and a topic.
	maxLabeled = 1000
	// maxMetricOffsets bounds how many offsets of consumers a scrape reads.
	maxMetricOffsets = 200_000
)

// metrics adds the broker's own metrics to /metrics. docs/monitoring.md lists them.
func (b *Broker) metrics(ctx context.Context, out *adminport.Metrics) {
	if !b.isOpened() {
		return
	}
	s := b.stats.Summary()
	stored, delivered := b.stats.Broker()
	out.Single("broker_master", "gauge", "1 on the master, 0 on a slave.", number(b.master.Load() != nil))
	out.Single("broker_stored_messages_total", "counter", "Messages stored as master.", float64(s.Stored))
	out.Single("broker_stored_bytes_total", "counter", "Bytes of the records stored.", float64(s.StoredBytes))
	out.Single("broker_stored_per_second", "gauge", "Messages stored per second, last minute.", stored.Minute.Rate)
	out.Single("broker_failed_messages_total", "counter", "Messages whose write failed.", float64(s.Failed))
	out.Single("broker_delivered_messages_total", "counter", "Messages pulled.", float64(s.Delivered))
	out.Single("broker_delivered_bytes_total", "counter", "Bytes of the records pulled.", float64(s.DeliveredBytes))
	out.Single("broker_delivered_per_second", "gauge", "Messages pulled per second, last minute.",
		delivered.Minute.Rate)
	if m := b.master.Load(); m != nil {
		c := m.pending.Counts()
		out.Single("broker_pending_timers", "gauge", "Timer messages that wait.", float64(c.Timers))
		out.Single("broker_pending_transactions", "gauge", "Transactions without a decision.", float64(c.HalfMessages))
		out.Single("broker_pending_bytes", "gauge", "Size of the pending timers and transactions.", float64(c.Bytes))
		out.Single("broker_abandoned_transactions_total", "counter", "Transactions set aside without a decision.",
			float64(c.SetAside))
	}
	b.topicMetrics(out)
	b.groupMetrics(ctx, out)
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// column is a metric with one sample for each row of a list.
type column[Row any] struct {
	name, kind, help string
	value            func(Row) float64
}

func addColumns[Row any](out *adminport.Metrics, rows []Row, labels func(Row) []string, columns []column[Row]) {
	for _, c := range columns {
		out.Family(c.name, c.kind, c.help)
		for _, row := range rows {
			out.Sample(c.name, c.value(row), labels(row)...)
		}
	}
}

// topicMetrics adds the topics that have stored the most messages in the last hour.
func (b *Broker) topicMetrics(out *adminport.Metrics) {
	type row struct {
		topic  string
		queues int
		stored stats.Series
	}
	var rows []row
	for name, t := range b.settings.list() {
		if names.Topic(name) == nil { // older stores can have others
			rows = append(rows, row{name, t.Read, b.stats.Stored(name)})
		}
	}
	out.Single("broker_topics", "gauge", "Topics, including those without series.", float64(len(rows)))
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(b.stored.Hour.Messages, a.stored.Hour.Messages), cmp.Compare(a.topic, b.topic))
	})
	labels := func(r row) []string { return []string{"topic", r.topic} }
	addColumns(out, rows[:min(len(rows), maxLabeled)], labels, []column[row]{
		{"broker_topic_queues", "gauge", "Read queues.", func(r row) float64 { return float64(r.queues) }},
		{"broker_topic_stored_messages_total", "counter", "Messages stored.",
			func(r row) float64 { return float64(r.stored.Messages) }},
		{"broker_topic_stored_bytes_total", "counter", "Bytes of the records stored.",
			func(r row) float64 { return float64(r.stored.Bytes) }},
		{"broker_topic_stored_per_second", "gauge", "Messages stored per second, last minute.",
			func(r row) float64 { return r.stored.Minute.Rate }},
	})
}

// groupMetrics adds the pairs of a group and a topic that have the largest lag, and among those
// with the same lag the busiest.
func (b *Broker) groupMetrics(ctx context.Context, out *adminport.Metrics) {
	type row struct {
		stats.Key
		lag       int64
		delivered stats.Series
	}
	lags, more, err := b.lagsByTopic(ctx, maxMetricOffsets)
	out.Single("broker_lag_complete", "gauge", "0 if some offsets were not read.", number(err == nil && !more))
	if err != nil {
		return // a lag of 0 would hide a problem
	}
	keys := slices.Collect(maps.Keys(lags))
	for _, k := range b.stats.Consumers() {
		if _, ok := lags[k]; !ok && !more { // broadcasting consumers commit no offsets
			keys = append(keys, k)
		}
	}
	rows, total := make([]row, 0, len(keys)), int64(0)
	for _, k := range keys {
		if names.Topic(k.Topic) == nil && names.Group(k.Group) == nil {
			rows, total = append(rows, row{k, lags[k], b.stats.Delivered(k.Topic, k.Group)}), total+lags[k]
		}
	}
	out.Single("broker_lag_messages", "gauge", "The lag of all groups in all topics.", float64(total))
	out.Single("broker_subscriptions", "gauge", "Pairs of a group and a topic, including those without series.",
		float64(len(rows)))
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(b.lag, a.lag), cmp.Compare(b.delivered.Hour.Messages, a.delivered.Hour.Messages),
			cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
	labels := func(r row) []string { return []string{"group", r.Group, "topic", r.Topic} }
	addColumns(out, rows[:min(len(rows), maxLabeled)], labels, []column[row]{
		{"broker_group_lag_messages", "gauge", "Messages from the group's committed offsets on.",
			func(r row) float64 { return float64(r.lag) }},
		{"broker_group_delivered_messages_total", "counter", "Messages pulled.",
			func(r row) float64 { return float64(r.delivered.Messages) }},
		{"broker_group_delivered_per_second", "gauge", "Messages pulled per second, last minute.",
			func(r row) float64 { return r.delivered.Minute.Rate }},
		{"broker_group_sent_back_messages_total", "counter", "Messages that the group failed to process.",
			func(r row) float64 { return float64(b.stats.SentBack(r.Topic, r.Group).Messages) }},
	})
}

// lagsByTopic sums the lags of up to limit offsets by group and topic, and reports whether there are
// more offsets.
func (b *Broker) lagsByTopic(ctx context.Context, limit int) (_ map[stats.Key]int64, more bool, _ error) {
	all, more, err := b.groupLags(ctx, "", limit)
	lags := map[stats.Key]int64{}
	for _, l := range all {
		lags[stats.Key{Topic: l.queue.Topic, Group: l.group}] += l.lag
	}
	return lags, more, err
}
