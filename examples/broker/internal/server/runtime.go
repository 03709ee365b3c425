package server

import (
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/stats"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

const (
	// protocolVersion is RocketMQ's number for release 5.3.3, whose protocol this broker speaks.
	protocolVersion = 479
	// requestCapacity is how many requests fit into the memory of all connections, at 8 KiB each. It
	// stands in for the capacities of RocketMQ's thread pools.
	requestCapacity = 32_768
)

// runtimeInfo returns the table that brokerStatus, clusterList, the dashboard and the exporter read.
// The exporter drops the whole table if one of its keys is missing or not in RocketMQ's format.
func (b *Broker) runtimeInfo(r request) *remoting.Command {
	values := b.processInfo()
	maps.Copy(values, b.trafficInfo())
	maps.Copy(values, b.logInfo())
	maps.Copy(values, b.delayInfo(r.ctx))
	table := make(map[string]string, len(values))
	for key, value := range values {
		table[key] = fmt.Sprint(value)
	}
	return answerJSON(map[string]map[string]string{"table": table})
}

func (b *Broker) processInfo() map[string]any {
	m, up := b.master.Load(), int64(time.Since(b.started).Seconds())
	info := map[string]any{
		"brokerVersionDesc": "LedgerKV", "brokerVersion": protocolVersion, "bootTimestamp": b.started.UnixMilli(),
		"brokerRole": roleName(m != nil), "brokerActive": m != nil,
		"node": b.self, "term": b.messages.Role().Term, "pid": os.Getpid(),
		"runtime": fmt.Sprintf("[ %d days, %d hours, %d minutes, %d seconds ]", up/86400, up/3600%24, up/60%60, up%60),
		// RocketMQ's values for mechanisms that are turned off. This broker does not have them.
		"pageCacheLockTimeMills": 0, "dispatchMaxBuffer": 0, "startAcceptSendRequestTimeStamp": 0,
		"remainTransientStoreBufferNumbs": math.MaxInt32,
	}
	for _, pool := range []string{"send", "pull", "litePull", "query", "ack"} { // only sends wait in a queue
		info[pool+"ThreadPoolQueueSize"], info[pool+"ThreadPoolQueueHeadWaitTimeMills"] = 0, 0
		info[pool+"ThreadPoolQueueCapacity"] = requestCapacity
	}
	if m != nil {
		waiting, since := m.arrivals.Length()
		info["sendThreadPoolQueueSize"], info["sendThreadPoolQueueHeadWaitTimeMills"] = waiting, since.Milliseconds()
		info["timerCongestNum"] = m.pending.Counts().Timers
	}
	return info
}

func roleName(isMaster bool) string {
	if isMaster {
		return "master"
	}
	return "slave"
}

func (b *Broker) trafficInfo() map[string]any {
	s := b.stats.Summary()
	minute, _ := b.stats.Recent(60)
	info := map[string]any{
		"msgPutTotalYesterdayMorning": s.Yesterday.Stored, "msgGetTotalYesterdayMorning": s.Yesterday.Delivered,
		"msgPutTotalTodayMorning": s.Today.Stored, "msgGetTotalTodayMorning": s.Today.Delivered,
		"msgPutTotalTodayNow": s.Stored, "msgGetTotalTodayNow": s.Delivered,
		"putMessageTimesTotal": s.Stored, "putMessageFailedTimes": s.Failed, "putMessageSizeTotal": s.StoredBytes,
		"putMessageAverageSize":    fmt.Sprintf("%.1f", float64(s.StoredBytes)/float64(max(s.Stored, 1))),
		"putMessageEntireTimeMax":  s.SlowestStore.Milliseconds(),
		"getMessageEntireTimeMax":  s.SlowestPull.Milliseconds(),
		"putMessageDistributeTime": distribution(minute.Latency),
		"putLatency99":             fmt.Sprintf("%.2f", minute.Latency.Quantile(0.99)),
		"putLatency999":            fmt.Sprintf("%.2f", minute.Latency.Quantile(0.999)),
	}
	rates := map[string][]string{}
	for _, span := range []int{10, 60, 600} {
		t, seconds := b.stats.Recent(span)
		for key, n := range map[string]int64{
			"putTps": t.Stored, "getFoundTps": t.Found, "getMissTps": t.Missed, "getTotalTps": t.Found + t.Missed,
			"getTransferredTps": t.Delivered, "getTransferedTps": t.Delivered, // the spelling of RocketMQ 4
		} {
			rates[key] = append(rates[key], fmt.Sprintf("%.2f", float64(n)/seconds))
		}
	}
	for key, three := range rates {
		info[key] = strings.Join(three, " ")
	}
	return info
}

// distribution formats latencies as RocketMQ's putMessageDistributeTime.
func distribution(h stats.Histogram) string {
	var text strings.Builder
	below := int64(0)
	for _, bucket := range []struct {
		label string
		bound int64
	}{
		{"<=0ms", 0}, {"0~10ms", 10}, {"10~50ms", 50}, {"50~100ms", 100}, {"100~200ms", 200}, {"200~500ms", 500},
		{"500ms~1s", 1000}, {"1~2s", 2000}, {"2~3s", 3000}, {"3~4s", 4000}, {"4~5s", 5000}, {"5~10s", 10_000},
	} {
		n := h.AtMost(bucket.bound)
		fmt.Fprintf(&text, "[%s]:%d ", bucket.label, n-below)
		below = n
	}
	fmt.Fprintf(&text, "[10s~]:%d ", h.Count()-below)
	return text.String()
}

func (b *Broker) logInfo() map[string]any {
	log := b.messages.Ledger()
	disk, _ := log.DiskSpace() // zero if the file system does not report it
	used := fmt.Sprintf("%.2f", float64(disk.Total-disk.Free)/float64(max(disk.Total, 1)))
	info := map[string]any{
		"commitLogMinOffset": int64(log.Base().Position), "commitLogMaxOffset": int64(log.End()),
		"commitLogDiskRatio": used, "consumeQueueDiskRatio": used,
		"commitLogDirCapacity": fmt.Sprintf("Total : %s, Free : %s.",
			byteCount(float64(disk.Total)), byteCount(float64(disk.Free))),
		"remainHowManyDataToFlush": fmt.Sprintf("%d B", log.UnsyncedBytes()), // the exporter ignores the unit
		"earliestMessageTimeStamp": -1, "dispatchBehindBytes": 0,
	}
	if first, err := log.Record(log.Base().ID.Index + 1); err == nil {
		info["earliestMessageTimeStamp"] = first.Time / int64(time.Millisecond)
	}
	if next, err := log.Record(max(b.index.Status().Indexed, log.Base().ID.Index) + 1); err == nil {
		info["dispatchBehindBytes"] = max(0, int64(log.End())-int64(next.Position))
	}
	return info
}

// byteCount formats a size as RocketMQ does, such as "1.5 GiB".
func byteCount(n float64) string {
	text := fmt.Sprintf("%.0f B", n)
	for _, prefix := range "KMGTPE" {
		if n /= 1024; n >= 1 {
			text = fmt.Sprintf("%.1f %ciB", n, prefix)
		}
	}
	return text
}

// delayInfo returns, for each delay level in use, how far it is delivered and where its queue ends.
func (b *Broker) delayInfo(ctx context.Context) map[string]any {
	info := map[string]any{}
	for queue := range len(delays) {
		_, next, err := b.span(topics.Queue{Topic: delayTopic, ID: int32(queue)})
		if err != nil || next == 0 {
			continue
		}
		delivered, err := savedNumber(ctx, b.localStore, fmt.Sprint(delayKeys, queue+1), kv.Local)
		if err == nil || isNotFound(err) {
			info[fmt.Sprint("scheduleMessageOffset_", queue+1)] = fmt.Sprintf("%d,%d", delivered, next)
		}
	}
	return info
}
