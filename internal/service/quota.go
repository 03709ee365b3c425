package service

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/rights"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// throttle refuses a request that is over the rate of a quota.
func (s *Service) throttle(r *Request, g Group) error {
	if g.Store == nil {
		return nil
	}
	quotas := kvmachine.AccessOf(g.Replica).Quotas()
	var touched []*access.Quota
	for i := range quotas {
		q := &quotas[i]
		if q.Rate != 0 && slices.ContainsFunc(r.Needs(), func(n rights.Need) bool { return n.Touches(q.Prefix) }) {
			touched = append(touched, q)
		}
	}
	if len(touched) == 0 {
		return nil
	}
	if q := s.rates.take(g.Name, touched, time.Now()); q != nil {
		return &rpc.Error{Code: rpc.CodeBusy,
			Message: fmt.Sprintf("the quota of %q allows %d requests a second on each node", q.Prefix, q.Rate)}
	}
	return nil
}

// rates count the requests that quotas allow, on this node.
type rates struct {
	mu    sync.Mutex
	since map[string]*rate // by group and prefix
}

// rate has what is left of a second's requests, and grows by as many in a second.
type rate struct {
	left float64
	at   time.Time
}

// take takes one request from each of the quotas. If one has none left it gives that one and takes
// nothing, so that who is over its own quota does not use up one that it shares with others.
func (r *rates) take(group string, quotas []*access.Quota, now time.Time) (exceeded *access.Quota) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range quotas {
		if r.current(group, q, now).left < 1 {
			return q
		}
	}
	for _, q := range quotas {
		r.current(group, q, now).left--
	}
	return nil
}

// current gives what is left of a quota now. REQUIRES: mu.
func (r *rates) current(group string, q *access.Quota, now time.Time) *rate {
	name := group + "\x00" + string(q.Prefix)
	x := r.since[name]
	if x == nil {
		if r.since == nil || len(r.since) > access.MaxRecords { // of quotas that are gone
			r.since = map[string]*rate{}
		}
		x = &rate{left: float64(q.Rate), at: now}
		r.since[name] = x
	}
	x.left = min(x.left+now.Sub(x.at).Seconds()*float64(q.Rate), float64(q.Rate))
	x.at = now
	return x
}
