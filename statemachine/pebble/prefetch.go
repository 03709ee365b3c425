package pebble

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
)

// maxPrefetchers limits the concurrent reads of one call of Prefetch.
const maxPrefetchers = 16

// Prefetch reads the keys that the open batch is about to write into the cache. It reads them
// concurrently, so that the writes don't wait for one disk read after another. It does not change the
// state, and blocks on disk I/O. Call it from the goroutine that writes to the engine.
func (e *Engine) Prefetch(keys [][]byte) {
	e.writer.Lock()
	b := e.batch
	e.writer.Unlock()
	if b == nil || b.err != nil || !b.cold {
		return
	}
	var missing [][]byte
	for _, key := range keys {
		if _, ok := b.remembered(b.keyOf(key)); !ok {
			missing = append(missing, key)
		}
	}
	b.cold = len(missing) > 0
	if len(missing) < 2 || e.enter() != nil {
		return
	}
	defer e.store.leave()
	// With sorted keys, an iterator opens each table once. In ascending order, it would try to step to
	// the next key before it seeks, and read blocks on the way.
	slices.SortFunc(missing, func(x, y []byte) int { return bytes.Compare(y, x) })
	p := prefetch{engine: e, scope: b.scope, keys: slices.CompactFunc(missing, bytes.Equal)}
	p.read(maxPrefetchers - 1)
	p.helpers.Wait()
}

// prefetch is a list of keys that several goroutines read.
type prefetch struct {
	engine  *Engine
	scope   *cacheScope
	keys    [][]byte
	taken   atomic.Int64
	helpers sync.WaitGroup
}

// read reads keys until none is left. Each reader starts the next, so helpers are added only as fast
// as processors become free.
func (p *prefetch) read(helpers int) {
	if helpers > 0 && int(p.taken.Load())+1 < len(p.keys) {
		p.helpers.Go(func() { p.read(helpers - 1) })
	}
	// Errors are ignored, because the write repeats a lookup that has failed.
	points := pointReader{engine: p.engine, scope: p.scope}
	defer func() { _ = points.close() }()
	for {
		next := int(p.taken.Add(1)) - 1
		if next >= len(p.keys) {
			return
		}
		if _, err := points.get(p.keys[next], newest); err != nil {
			return
		}
	}
}
