package lifetime

import (
	"context"
	"sync"
)

// Go runs a job until CancelJobs, and logs its error unless the host is closing. It does nothing once Closing has
// ended.
func (l *Lifetime) Go(name string, job func(context.Context) error) {
	l.startJob(&l.jobs, l.closing, l.running, name, job)
}

// GoWithNode is Go for a job that ends with the current node.
func (l *Lifetime) GoWithNode(name string, job func(context.Context) error) {
	run := l.run.Load()
	l.startJob(&run.jobs, run.closing, run.running, name, job)
}

func (l *Lifetime) startJob(
	jobs *sync.WaitGroup, closing, running phase, name string, job func(context.Context) error,
) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if closing.ctx.Err() != nil {
		return
	}
	jobs.Go(func() {
		if err := job(running.ctx); err != nil && closing.ctx.Err() == nil {
			l.log.Error("a background job has failed", "job", name, "err", err)
		}
	})
}

// Spawn runs do on a goroutine that WaitJobs waits for, even if the host is closing. REQUIRES: WaitJobs has not begun.
func (l *Lifetime) Spawn(do func()) { l.jobs.Go(do) }

// CancelJobs ends the context of all jobs.
func (l *Lifetime) CancelJobs() { l.running.end() }

// WaitJobs blocks until all jobs have returned. REQUIRES: BeginClosing.
func (l *Lifetime) WaitJobs() {
	l.run.Load().jobs.Wait()
	l.jobs.Wait()
}
