package stream

import (
	"context"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// This file ends a periodic job with its store. The next tick would show that too, but it may be months away.

// rewatchPause paces the attempts to watch. A quota of watches can refuse all of them.
var rewatchPause = clock.Backoff{First: watchPause, Max: time.Minute}

// runWhileStoreLasts is run, but also returns between two ticks if the store is gone.
func (p *periodic) runWhileStoreLasts(caller context.Context) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, end := context.WithCancelCause(caller)
	defer end(nil)
	watcher.Go(func() { end(p.awaitStoreEnd(ctx)) })
	err := p.run(ctx)
	if err != nil && ctx.Err() != nil && caller.Err() == nil {
		return context.Cause(ctx)
	}
	return err
}

// awaitStoreEnd blocks until ctx ends, or the job's key can never be read again.
func (p *periodic) awaitStoreEnd(ctx context.Context) error {
	key := []byte(p.prefix + consumerkeys.TickName)
	opts := model.WatchOptions{From: key, To: []byte(string(key) + "\x00"), FailIfBehind: true}
	for pause := time.Duration(0); ; {
		began := time.Now()
		for range p.db.Watch(ctx, opts) { // Only its end matters.
		}
		// A read decides, because the job can do without a watch that is refused.
		if _, err := p.db.Get(ctx, key); fault.IsPermanent(err) {
			return err
		}
		if time.Since(began) > rewatchPause.Max {
			pause = 0
		}
		pause = rewatchPause.After(pause)
		if err := clock.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}
