package replacements

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// violation names a check.
type violation string

const (
	lostWrite     violation = "an acknowledged write is missing"
	earlyRead     violation = "a local read is older than its replica"
	secondCluster violation = "a second cluster serves"
	noService     violation = "the service does not return"
	lateService   violation = "the service returns late"
	inherited     violation = "another secret uses the archive"
	unexplained   violation = "a replica does not say why it waits"
	unreported    violation = "two clusters have met without a report"
	notFenced     violation = "the younger cluster keeps serving"
	startedOver   violation = "a replica gives up on a cluster that is alive"
	looksHealthy  violation = "refused backups look healthy"
	mixedHistory  violation = "a restore has writes that were given up"
	damaged       violation = "the archive is damaged"
	lateBackup    violation = "a crash would lose an old write"
	hastyTakeover violation = "a cluster takes the archive without asking its owner"
	needlessCopy  violation = "data is uploaded again"
	failedBackup  violation = "a backup by hand fails"
	noUpkeep      violation = "overdue upkeep is not done"
	failedClose   violation = "Close fails without need"
	undropped     violation = "a dropped store returns"
	repeatedJobs  violation = "a trial would run the service's jobs"
	stalledJobs   violation = "the service's jobs stay paused"
	lateClose     violation = "Close returns late"
)

// The time bounds. They count from the last stale DNS answer or outage of the archive.
const (
	// startTime covers a join, or a restore after a clean stop. It is 15 election timeouts.
	startTime = 15 * time.Second
	// answerTime is how long the archive's owner is given to show that it is alive.
	answerTime = 20 * time.Second
	// crashTime is added if the old cluster has not stopped cleanly.
	crashTime = 30 * time.Second
	// strandedTime is added if the new replicas have data of the old cluster.
	strandedTime = 15 * time.Second
	// bootstrapTime covers a first start, which outwaits DNS caches.
	bootstrapTime = startTime + 35*time.Second
	// claimTime is how long a restore that was given up may hold old voters back.
	claimTime = time.Minute
	// reportTime is how long two clusters that can meet may take to report it.
	reportTime = time.Minute
	// backupLag is how long a write may wait for its backup: an interval, and the backup itself.
	backupLag = 7 * time.Second
	// crashLoss is how far the archive may be behind at any moment: an interval more, for a new writer or a conflict.
	crashLoss = backupLag + 5*time.Second
	// leaveTime covers a Close beside running replicas, and closeTime one that retries its last backup.
	leaveTime = 10 * time.Second
	closeTime = leaveTime + time.Minute
	// patience tells a late service from one that does not return.
	patience = 90 * time.Second
)

// order is an acknowledged write.
type order struct {
	key, cluster string
	by           *replica
	at           time.Time
	revision     kv.Revision
	// excused is set if the order may be lost with its cluster.
	excused bool
	// discarded is set if only the loser of a split has the order, or an operator has gone back to before it.
	discarded bool
}

// isReady is the readiness probe. It checks that no other cluster is ready beside a live one.
func (r *run) isReady(p *replica) bool {
	if p.store.Host().Ready() != nil {
		return false
	}
	if alive := r.alive.Load(); alive != nil && *alive != p.cluster() {
		r.failf(secondCluster, "%s is ready in %s, while %s is alive", p.name, p.cluster(), *alive)
	}
	return true
}

// order writes a new key. It checks that no cluster acknowledges a write after its successor has.
func (r *run) order(p *replica) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	key := fmt.Sprint("order/", r.lastOrder.Add(1))
	revision, err := p.store.Put(ctx, []byte(key), []byte(p.name))
	if err != nil {
		return err
	}
	cluster := p.cluster()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.orders = append(r.orders, &order{key: key, cluster: cluster, by: p, at: time.Now(), revision: revision})
	if !slices.Contains(r.clusters, cluster) {
		r.clusters = append(r.clusters, cluster)
	}
	if latest := r.clusters[len(r.clusters)-1]; cluster != latest && !r.splitExpected.Load() {
		r.failf(secondCluster, "%s acknowledges a write in %s, after %s has begun", p.name, cluster, latest)
	}
	return nil
}

// excuseUnarchived allows the loss of the orders that had no time for a backup before their disks were lost.
func (r *run) excuseUnarchived(cluster string, at time.Time) {
	synctest.Wait() // A writer may have yet to record an order that was acknowledged just before the kill.
	archived := at.Add(-backupLag)
	if r.bucket.failedSince(archived) && r.bucket.outageBegins.Before(at) {
		archived = r.bucket.outageBegins.Add(-backupLag)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.orders {
		// An order that a survivor has acknowledged is on the survivor's disk.
		if o.at.After(archived) && o.cluster == cluster && o.by.stopped.Load() {
			o.excused = true
		}
	}
}

// readOrders returns the keys of a replica's orders.
func (r *run) readOrders(p *replica) map[string]bool {
	ctx, cancel := context.WithTimeout(context.Background(), startTime)
	defer cancel()
	result, err := p.store.Range(ctx, kv.RangeOptions{Prefix: []byte("order/"), Limit: 10000})
	if err != nil || result.More {
		r.fatalf(noService, "reading all orders: %v; %s", err, p.describe())
	}
	return keysOf(result)
}

func keysOf(result kv.RangeResult) map[string]bool {
	found := map[string]bool{}
	for _, item := range result.Items {
		found[string(item.Key)] = true
	}
	return found
}

// mayLack reports whether a cluster need not have an order.
func (r *run) mayLack(cluster string, o *order) bool {
	return o.cluster != cluster && (o.excused || o.by.side.seed != serviceName || r.splitExpected.Load())
}

// checkOrders checks that a replica has the acknowledged orders, and no discarded one.
func (r *run) checkOrders(p *replica) {
	r.mu.Lock()
	orders := slices.Clone(r.orders)
	r.mu.Unlock()
	found := r.readOrders(p)
	for _, o := range orders {
		if o.discarded && found[o.key] {
			r.failf(mixedHistory, "%s has %s, which %s acknowledged", p.name, o.key, o.by.name)
		}
	}
	missing := slices.DeleteFunc(orders, func(o *order) bool { return found[o.key] || r.mayLack(p.cluster(), o) })
	if len(missing) > 0 {
		o := missing[0]
		r.failf(lostWrite, "%s lacks %d orders, first %s, which %s acknowledged at %v",
			p.name, len(missing), o.key, o.by.name, o.at.Sub(r.began))
	}
}

// undisturbedSince returns how long DNS and the archive have worked, from began on.
func (r *run) undisturbedSince(began time.Time) time.Duration {
	if r.bucket.failedSince(began) && !r.ignoresOutage {
		began = r.bucket.outageEnds
		if r.bucket.claimStands.Load() {
			began = began.Add(crashTime) // To the others, that looks like a restored cluster that has crashed.
		}
	}
	r.network.mu.Lock()
	defer r.network.mu.Unlock()
	return min(time.Since(began), time.Since(r.network.lastStale))
}

// await reports whether a condition comes true within a bound.
func (r *run) await(bound time.Duration, condition func() bool) bool {
	for began := time.Now(); !condition(); time.Sleep(500 * time.Millisecond) {
		if r.undisturbedSince(began) > bound {
			return false
		}
	}
	return true
}

// expectService checks that all replicas become ready and take an order within a bound, and have the earlier orders.
func (r *run) expectService(replicas []*replica, bound time.Duration) {
	began := time.Now()
	waiting := slices.Clone(replicas)
	unprobed := r.eager && r.peerless // Such a program writes as soon as Open returns.
	serves := func(p *replica) bool { return (r.isReady(p) || unprobed) && r.order(p) == nil }
	allServe := func() bool {
		waiting = slices.DeleteFunc(waiting, serves)
		return len(waiting) == 0
	}
	if !r.await(bound, allServe) {
		late := describeAll(waiting)
		if !r.await(patience, allServe) {
			r.fatalf(noService, "%s", describeAll(waiting))
		}
		r.failf(lateService, "after %v, expected %v; at that time:%s", r.undisturbedSince(began), bound, late)
	}
	r.logf("the %s side serves after %v", replicas[0].side.name, time.Since(began))
	for _, p := range replicas {
		r.checkOrders(p)
	}
}

// expectClose checks that the replicas close without an error, within a bound.
func (r *run) expectClose(replicas []*replica, bound time.Duration) {
	if err := r.closeWithin(replicas, bound); err != nil {
		r.failf(failedClose, "%v", err)
	}
}

// expectWaiting checks that the replicas are not ready, and that one gives a reason with the word in it.
func (r *run) expectWaiting(replicas []*replica, ifReady violation, word string) {
	if slices.ContainsFunc(replicas, r.isReady) {
		r.failf(ifReady, "%s", describeAll(replicas))
	} else if !r.await(startTime, func() bool { return strings.Contains(describeAll(replicas), word) }) {
		r.failf(unexplained, "expected %q in:%s", word, describeAll(replicas))
	}
}

// reportCodes are the codes of the problems that tell of another cluster.
var reportCodes = []string{"cluster_split", "archive"}

// reports returns whether one of the replicas reports another cluster, and names the next step.
func reports(replicas []*replica) bool {
	isReport := func(p kv.Problem) bool {
		return slices.Contains(reportCodes, p.Code) && p.Next != "" && strings.Contains(p.Cause, "cluster")
	}
	return slices.ContainsFunc(replicas, func(p *replica) bool {
		return slices.ContainsFunc(p.store.Host().Problems(), isReport)
	})
}

func (r *run) expectReport(replicas []*replica) {
	if !r.await(reportTime, func() bool { return reports(replicas) }) {
		r.failf(unreported, "%s", describeAll(replicas))
	}
}

// expectFenced checks that all replicas become unready, and refuse writes.
func (r *run) expectFenced(replicas []*replica) {
	unready := r.await(reportTime, func() bool { return !slices.ContainsFunc(replicas, r.isReady) })
	if !unready || slices.ContainsFunc(replicas, func(p *replica) bool { return r.order(p) == nil }) {
		r.failf(notFenced, "%s", describeAll(replicas))
	}
}

func describeAll(replicas []*replica) string {
	var all strings.Builder
	for _, p := range replicas {
		all.WriteString("\n" + p.describe())
	}
	return all.String()
}
