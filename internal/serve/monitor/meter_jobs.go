package monitor

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxMeteredConsumers is how many consumers of a node, over all its stores, have series of their own.
const maxMeteredConsumers = 200

// periodicPrefix tells a periodic job from the consumer that handles its ticks, which may have the same name.
const periodicPrefix = "periodic/"

var jobOutcomes = [...]string{"ok", "failed", "snoozed", "interrupted"}

// jobBounds are for both the run time and the wait.
var jobBounds = [...]time.Duration{
	time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond, 250 * time.Millisecond, time.Second,
	5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, time.Hour,
}

// consumerAccount counts the jobs of a store's consumers with one name.
type consumerAccount struct {
	outcomes    [len(jobOutcomes)]atomic.Uint64
	ran, waited histogram
	// use is guarded by replicaSet.mu.
	use lastUse
}

func (c *consumerAccount) total() (jobs uint64) {
	for i := range c.outcomes {
		jobs += c.outcomes[i].Load()
	}
	return jobs
}

// Jobs counts the jobs of a report, which must be valid.
func (t *Meter) Jobs(report model.JobReport) {
	if t == nil || len(report.Runs) == 0 {
		return
	}
	name := report.Consumer
	if report.Periodic {
		name = periodicPrefix + name
	}
	c := t.consumer(name)
	if c == nil {
		return
	}
	for _, run := range report.Runs {
		jobs := uint64(run.Jobs)
		c.outcomes[slices.Index(jobOutcomes[:], run.Outcome)].Add(jobs)
		c.ran.observeMany(jobBounds[:], run.Ran, jobs)
		c.waited.observeMany(jobBounds[:], run.Waited, jobs)
	}
}

// consumer returns the account of a consumer, or nil if the node doesn't have the store.
func (t *Meter) consumer(name string) *consumerAccount {
	s := &t.monitor.replicas
	s.mu.Lock()
	defer s.mu.Unlock()
	a := t.assign()
	if a == nil {
		return nil
	}
	if a.consumers[name] == nil && s.accounts.consumers >= maxMeteredConsumers {
		name = otherConsumers
	}
	if c := a.consumers[name]; c != nil {
		return c
	}
	if name != otherConsumers {
		s.accounts.consumers++
	}
	if a.consumers == nil {
		a.consumers = map[string]*consumerAccount{}
	}
	c := new(consumerAccount)
	a.consumers[strings.Clone(name)] = c // The name may be a part of a large request.
	return c
}

func (all *accounts) removeConsumer(a *account, name string) {
	delete(a.consumers, name)
	if name != otherConsumers {
		all.consumers--
	}
}

func jobCounts(at *scrape, u *storeUsage) {
	for name, c := range u.consumers {
		for outcome := range c.outcomes {
			at.add(float64(c.outcomes[outcome].Load()), u.group, name, jobOutcomes[outcome])
		}
	}
}

func jobRunTimes(at *scrape, u *storeUsage) {
	for name, c := range u.consumers {
		at.addBuckets(&c.ran, jobBounds[:], u.group, name)
	}
}

func jobWaits(at *scrape, u *storeUsage) {
	for name, c := range u.consumers {
		at.addBuckets(&c.waited, jobBounds[:], u.group, name)
	}
}
