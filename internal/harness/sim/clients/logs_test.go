package clients

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// trims are the highest first indexes that were requested and acknowledged.
type trims struct {
	mu               sync.Mutex
	requested, acked kv.Index
}

func (t *trims) raise(requested, acked kv.Index) (kv.Index, kv.Index) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requested, t.acked = max(t.requested, requested), max(t.acked, acked)
	return t.requested, t.acked
}

// startLogs uses the embedded log of random nodes, and trims it, also remotely.
func (r *run) startLogs() {
	appends, trimmed := &writes{run: r, count: 1 << 30}, &trims{} // the ids differ from the remote appender's
	r.startEmbedded("embedded appender", func(a *actor) { a.appendEmbedded(appends) })
	r.startEmbedded("embedded follower", func(a *actor) { a.followEmbedded(trimmed) })
	r.start("trimmer", func(a *actor) { a.trim(trimmed) })
	r.atEnd(func() {
		found := map[string][]uint64{}
		for i, e := range r.history.log() {
			found[idOf(e.body)] = append(found[idOf(e.body)], uint64(i+1))
		}
		appends.check(found)
	})
}

func (a *actor) appendEmbedded(appends *writes) {
	ctx, cancel := a.embeddedContext()
	defer cancel()
	id, body := appends.newValue(a, 200)
	at, err := a.cluster.Log(a.random.IntN(a.cluster.Size())).Append(ctx, body)
	appends.add(a, id, uint64(at.Index), err)
}

// followEmbedded follows the log of a node for a while.
func (a *actor) followEmbedded(trimmed *trims) {
	host, last := a.cluster.Host(a.random.IntN(a.cluster.Size())), a.history.lastIndex()
	opts := kv.FollowOptions{From: max(1, pick(a.random, last+1, last-min(last, 10), last-min(last, 40)))}
	ctx, cancel := context.WithTimeout(a.ctx, between(a.random, time.Millisecond, 3*time.Second))
	defer cancel()
	var records []kv.Record
	a.atEnd(func() { a.checkRecords(opts, records) })
	for record, err := range host.Log("log").Records(ctx, opts) {
		if removed, ok := errors.AsType[*kv.CompactedError](err); ok {
			requested, _ := trimmed.raise(0, 0)
			if removed.FirstIndex > max(requested, host.Group("log").Ledger().BaseID().Index+1) {
				a.failf("%s: no trim has gone beyond %d, but a follower failed with: %v", a.name, requested, err)
			}
		}
		if err != nil {
			return
		}
		if records = append(records, record); record.Index > last {
			a.progressed()
		}
	}
}

// trim removes entries that the history has recorded, and checks an earlier trim on a random node.
func (a *actor) trim(trimmed *trims) {
	if !a.isCalm() {
		a.pause(2 * time.Second)
	}
	a.checkTrimmed(trimmed)
	first := a.history.lastIndex() + 1
	first -= min(first, kv.Index(pick(a.random, 0, 5, 35)))
	embedded := a.cluster.Log(a.random.IntN(a.cluster.Size()))
	log := pick[model.Log](a.random, embedded, embedded, a.client.Log("log"))
	ctx, cancel := a.embeddedContext()
	defer cancel()
	trimmed.raise(first, 0)
	if err := log.Trim(ctx, first); err != nil {
		if errors.Is(err, kv.ErrNoEntry) {
			a.failf("%s: entry %d is committed, but a trim failed with: %v", a.name, first-1, err)
		}
		return
	}
	trimmed.raise(first, first)
	a.reached.add("log trimmed")
	a.progressed()
	if log == model.Log(embedded) {
		a.expectTrimmed(ctx, embedded, first)
	}
}

// checkTrimmed checks that a replica that has caught up returns no trimmed entry.
func (a *actor) checkTrimmed(trimmed *trims) {
	ctx, cancel := a.embeddedContext()
	defer cancel()
	_, first := trimmed.raise(0, 0)
	host := a.cluster.Host(a.random.IntN(a.cluster.Size()))
	if _, err := host.Group("log").Barrier(ctx); err == nil {
		a.expectTrimmed(ctx, host.Log("log"), first)
	}
}

func (a *actor) expectTrimmed(ctx context.Context, log *kv.Log, first kv.Index) {
	if first <= 1 {
		return
	}
	if _, err := log.Get(ctx, first-1); err == nil {
		a.failf("%s: Get returned entry %d after it was trimmed", a.name, first-1)
	}
	for record, err := range log.Records(ctx, kv.FollowOptions{From: first - 1, AllKinds: true}) {
		if err == nil {
			a.failf("%s: Records yielded entry %d after it was trimmed", a.name, record.Index)
		}
		break
	}
}
