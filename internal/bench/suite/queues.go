package suite

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/workqueue"
)

const (
	queueNodes    = 3
	queueWorkers  = 32 // on each node
	queueMessages = 300_000
	slowHandler   = 50 * time.Millisecond
	fewDelayed    = 100_000
	manyDelayed   = 1_000_000
	idleConsumers = 1000
)

// queues are the workloads of workers.
func queues() []workload {
	const about = "Workers on each of three nodes drain a queue of 128-byte messages. An operation is a message " +
		"whose acknowledgement the cluster has confirmed. "
	return []workload{
		{Workload: describe("work-50ms", "Workers, 50 ms handlers", about+"A handler sleeps for 50 ms.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{workqueue.Work}, shapes: embedded, points: workers(queueWorkers),
			fresh: true, long: true, measure: onQueue((*queueRun).slowHandlers)},
		{Workload: describe("work-empty", "Workers, empty handlers", about+"A handler returns at once.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{workqueue.Work}, shapes: embedded, points: workers(queueWorkers),
			fresh: true, long: true, measure: onQueue((*queueRun).emptyHandlers)},
		{Workload: describe("work-delayed", "Workers, with delayed messages",
			about+"A handler returns at once, and this many other messages are due in a day.",
			report.BySize, report.Rate),
			kinds: []load.Kind{workqueue.Work, workqueue.Wait}, shapes: embedded, points: sizes(fewDelayed, manyDelayed),
			fresh: true, long: true, allRounds: true, measure: onQueue((*queueRun).withDelayed)},
		{Workload: describe("work-outage", "Workers, after an outage",
			about+"There are 100,000, a quarter of them with keys. In the outage, every message fails, or waits "+
				"behind one with its key. All are due when it ends, and handlers then return at once.",
			report.ByLabel, report.Rate),
			kinds: []load.Kind{workqueue.Work, workqueue.Retry}, shapes: embedded,
			points: []report.Point{withoutOutage, afterOutage},
			fresh:  true, long: true, measure: onQueue((*queueRun).recovery)},
		{Workload: describe("idle-consumers", "Idle consumers",
			"This many consumers, half with Work and half with Consume, each wait on a stream of their own. "+
				"The CPU time includes that of the three nodes.", report.BySize, report.CPUShare),
			kinds: []load.Kind{workqueue.Work, workqueue.Wait}, shapes: embedded, points: sizes(idleConsumers),
			fresh: true, long: true, measure: onQueue((*queueRun).idle)},
	}
}

// idealRate is the number of slow handlers that can end in a second, with so many on each node.
func idealRate(concurrency int) float64 {
	return float64(queueNodes*concurrency) / slowHandler.Seconds()
}

// queueTargets are the ratios of workers on a system.
func queueTargets(system string, scale float64) []report.Target {
	at := func(system, workload string, callers int) report.Subject {
		return report.Subject{System: system, Workload: workload, Point: report.Point{Workers: callers}}
	}
	with := func(system, workload string, n uint64) report.Subject {
		return report.Subject{System: system, Workload: workload, Point: report.Point{Size: scaled(n, scale)}}
	}
	empty := func(system string) report.Subject { return at(system, "work-empty", queueWorkers) }
	withBaseline := func(what, workload string, callers int) report.Target {
		return report.Target{Title: what + " against the baseline's", Figure: report.ByteRate,
			Of: at(system, workload, callers), Against: at(baselineOf(system), workload, callers)}
	}
	delayed := with(onDisk, "work-delayed", manyDelayed)
	return []report.Target{
		{Title: "50 ms handlers against the ideal", Figure: report.Rate,
			Of: at(system, "work-50ms", queueWorkers), Constant: idealRate(queueWorkers)},
		{Title: "empty handlers against JetStream's", Figure: report.Rate,
			Of: empty(system), Against: empty("nats")},
		{Title: "with delayed messages against none, on Pebble", Figure: report.Rate,
			Of: delayed, Against: empty(onDisk)},
		{Title: "memory with ten times the delayed messages", Figure: report.Resident,
			Of: delayed, Against: with(onDisk, "work-delayed", fewDelayed)},
		{Title: "drain after an outage against the normal rate", Figure: report.Rate,
			Of:      report.Subject{System: system, Workload: "work-outage", Point: afterOutage},
			Against: report.Subject{System: system, Workload: "work-outage", Point: withoutOutage}},
		{Title: "empty handlers against the baseline's", Figure: report.Rate,
			Of: empty(system), Against: empty(baselineOf(system))},
		{Title: "idle consumers against a core", Figure: report.CPUShare,
			Of: with(system, "idle-consumers", idleConsumers), Constant: 1},
		withBaseline("stream append", "stream-append", 256),
		withBaseline("stream read", "stream-sequential", 1),
	}
}
