package replacements

import (
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// readLocally reads from the moment at which Open returns, and ignores readiness. A disk joins a cluster only after its
// first start, so every answer must have the orders from before then.
func (r *run) readLocally(p *replica) {
	for !p.stopped.Load() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		result, err := p.store.Range(ctx, kv.RangeOptions{Prefix: []byte("order/"), Limit: 10000, Level: kv.Local})
		if err == nil {
			r.checkLocalRead(p, keysOf(result))
		}
		<-ctx.Done()
		cancel()
	}
}

func (r *run) checkLocalRead(p *replica, found map[string]bool) {
	cluster := p.cluster()
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.orders, func(o *order) bool {
		return o.at.Before(p.firstStart) && !found[o.key] && o.by.side.seed == p.side.seed && !r.mayLack(cluster, o)
	})
	if i >= 0 {
		o := r.orders[i]
		r.failf(earlyRead, "%s first started at %v, and returns %d orders without %s, which %s acknowledged at %v",
			p.name, p.firstStart.Sub(r.began), len(found), o.key, o.by.name, o.at.Sub(r.began))
	}
}
