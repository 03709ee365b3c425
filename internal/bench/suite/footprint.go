package suite

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/workqueue"
)

const (
	manyStores    = 1000
	storeCreators = 8
	// storeCallers limits the updates in flight. They need so many only if the nodes fall behind.
	storeCallers = 64
	// createTimeout bounds the creation of all stores.
	createTimeout = 30 * time.Minute
)

// The steps of the workload "many-stores", and the only point of "idle-worker".
var (
	createStep = report.Point{Label: "create"}
	updateStep = report.Point{Label: "update"}
	oneWorker  = report.Point{Size: 1}
)

// footprints are the workloads that measure the cost of doing almost nothing.
func footprints() []workload {
	return []workload{
		{Workload: describe("idle-worker", "An idle worker",
			"One worker waits for jobs on one of three nodes. The device's counter includes other programs' writes.",
			report.BySize, report.CPUShare),
			kinds: []load.Kind{workqueue.Work, workqueue.Wait}, shapes: embedded, points: []report.Point{oneWorker},
			fresh: true, long: true, measure: measureIdleWorker},
		{Workload: describe("many-stores", "Many stores that are rarely written",
			"Eight callers create stores on three nodes. Each store then gets one transaction in each period. "+
				"An operation is a creation or a transaction.", report.ByLabel, report.Rate),
			kinds: []load.Kind{load.StoreUpdate}, shapes: embedded, points: []report.Point{createStep, updateStep},
			long: true, steps: measureManyStores},
	}
}

// period is the time between two updates of a store, and the window of an idle worker. Like settleTime, its default
// is shorter in a run at a small scale.
func (c *cell) period() time.Duration {
	return cmp.Or(c.Period, time.Duration(float64(time.Minute)*min(1, c.Scale*10)))
}

func (c *cell) stores() int { return int(cmp.Or(c.Stores, scaled(manyStores, c.Scale))) }

// measureIdleWorker lets the nodes settle for half a period, and counts the device's writes for a whole one.
func measureIdleWorker(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	c.WarmUp = c.period() / 2
	c.Window = c.period()
	m, err := onQueue((*queueRun).idle)(ctx, c, p)
	m.Values = dailyWrites(m, queueNodes)
	return m, err
}

// dailyWrites returns new Values for m, with report.DeviceWritePerDay if that is known.
func dailyWrites(m load.Measure, nodes float64) map[string]float64 {
	values := map[string]float64{}
	if m.Usage.DeviceWritten != nil {
		const sector, day = 512, 24 * time.Hour
		written := max(*m.Usage.DeviceWritten, sector) // The report shows no ratio of 0.
		values[string(report.DeviceWritePerDay)] = float64(written) / nodes * day.Seconds() / m.Window.Seconds()
	}
	return values
}

// measureManyStores creates the stores, and then updates them in turn. It measures the second period, because a
// store's first update can leave it with more to do.
func measureManyStores(ctx context.Context, c *cell, cluster load.Cluster) error {
	creator, ok := cluster.(load.StoreCreator)
	if !ok {
		return load.ErrUnsupported
	}
	creating, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if err := creator.AwaitCatalog(creating); err != nil {
		return err
	}
	stores := c.stores()
	err := c.once(createStep, cluster, uint64(stores), func() error { return c.createStores(creating, creator, stores) })
	if err != nil {
		return err
	}
	var updates atomic.Int64
	update := func(ctx context.Context) error { return creator.UpdateStore(ctx, int(updates.Add(1)-1)%stores) }
	period := c.period()
	phase := load.Phase{Workers: storeCallers, Rate: float64(stores) / period.Seconds(), WarmUp: period, Window: period}
	return c.repeatedly(ctx, updateStep, phase, calls{load.StoreUpdate, update})
}

func (c *cell) createStores(ctx context.Context, creator load.StoreCreator, stores int) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var creators sync.WaitGroup
	free := make(chan struct{}, storeCreators)
	for number := 0; number < stores && ctx.Err() == nil; number++ {
		free <- struct{}{}
		creators.Go(func() {
			if err := creator.CreateStore(ctx, number); err != nil {
				fail(err)
			}
			<-free
		})
		if err := c.tell(message{Point: createStep, Ended: uint64(number)}); err != nil {
			fail(err)
		}
	}
	creators.Wait()
	return context.Cause(ctx)
}
