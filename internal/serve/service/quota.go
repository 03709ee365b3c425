package service

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// writeOverhead is what each written key or log entry costs besides its bytes. It equals what an
// old version takes in the history, so small writes can't compact it sooner than large ones.
const writeOverhead = 96

// throttle charges a request to its caller's rates, and refuses it if one of them is used up.
func (s *Service) throttle(r *Request, g Group) error {
	var charges []charge
	if g.Store != nil {
		quotas := kvmachine.AccessOf(g.Replica).Quotas()
		for i := range quotas {
			q := &quotas[i]
			if q.Rate != 0 && slices.ContainsFunc(r.Needs(), func(n rights.Need) bool { return n.Touches(q.Prefix) }) {
				id := rateID{group: g.Name, prefix: string(q.Prefix), perSecond: uint64(q.Rate)}
				if r.user != nil {
					id.user = r.user.Name
				}
				charges = append(charges, charge{rateID: id, amount: 1})
			}
		}
	}
	if r.limitsWrites() {
		if bytes := r.writtenBytes(); bytes > 0 {
			charges = append(charges, r.writeCharge(bytes, 0))
		}
	}
	return s.rates.take(charges)
}

// ChargeWrite charges bytes that a call writes besides those in its request.
func (s *Service) ChargeWrite(r *Request, bytes int) error {
	if bytes == 0 || !r.limitsWrites() {
		return nil
	}
	return s.rates.take([]charge{r.writeCharge(bytes, r.writtenBytes())})
}

func (r *Request) limitsWrites() bool { return r.user != nil && r.user.Quota.WriteRate != 0 }

func (r *Request) writeCharge(bytes, paid int) charge {
	return charge{rateID{user: r.user.Name, perSecond: r.user.Quota.WriteRate}, bytes, paid}
}

// writtenBytes returns what a request costs of its caller's write rate.
func (r *Request) writtenBytes() int {
	if r.Op.has(onLog) {
		return r.EntryBytes + r.Entries*writeOverhead
	}
	bytes := 0
	for _, n := range r.Needs() {
		if n.Right == access.Write {
			bytes += n.Written() + writeOverhead
		}
	}
	return bytes
}

// rateID names one user's share of a rate: of the requests for a prefix, or, without a group, of
// written bytes. It includes the limit, so that a changed quota starts afresh.
type rateID struct {
	user, group, prefix string
	perSecond           uint64
}

// charge is an amount of requests or bytes to take from a rate.
type charge struct {
	rateID
	amount int
	// paid is what the same request was charged before. It is no reason to refuse the rest.
	paid int
}

// duration returns the time in which the rate allows an amount.
func (id rateID) duration(amount int) time.Duration {
	return time.Duration(float64(amount) / float64(id.perSecond) * float64(time.Second))
}

// rates are the token buckets of this node. Each holds one second's worth.
type rates struct {
	mu sync.Mutex
	// fullAt is when each bucket is full again. A bucket that is missing is full.
	fullAt map[rateID]time.Time
	// sweepAt is the size of fullAt at which full buckets are removed.
	sweepAt int
}

// take takes all charges, or none if a bucket is empty. A write may overdraw its bucket, so that
// one larger than the rate can pass.
func (r *rates) take(charges []charge) error {
	if len(charges) == 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, c := range charges {
		switch used := max(r.fullAt[c.rateID].Sub(now), 0); {
		case c.group == "" && used-c.duration(c.paid) >= time.Second:
			return busy("the quota of the user %s allows writing %d bytes a second on each node", c.user, c.perSecond)
		case c.group != "" && used+c.duration(c.amount) > time.Second:
			return busy("the quota of %.256q allows %d requests a second on each node", c.prefix, c.perSecond)
		}
	}
	if r.fullAt == nil {
		r.fullAt = map[rateID]time.Time{}
	}
	if len(r.fullAt) >= r.sweepAt {
		maps.DeleteFunc(r.fullAt, func(_ rateID, at time.Time) bool { return at.Before(now) })
		r.sweepAt = 2*len(r.fullAt) + 1024
	}
	for _, c := range charges {
		r.fullAt[c.rateID] = now.Add(max(r.fullAt[c.rateID].Sub(now), 0) + c.duration(c.amount))
	}
	return nil
}

func busy(format string, args ...any) error {
	return &rpc.Error{Code: rpc.CodeBusy, Message: fmt.Sprintf(format, args...)}
}

// spareStreams is how many streams a user may have besides one for each watch and lease of its quota.
const spareStreams = 64

// openCounts are the numbers of open watches or streams on this node, by user.
type openCounts struct {
	mu   sync.Mutex
	open map[string]uint64
}

// OpenWatch counts a watch of a caller, or fails with model.ErrQuota. Call release once, when the
// watch has ended. release is never nil.
func (s *Service) OpenWatch(who rpc.Credentials) (release func(), err error) {
	user := s.userOf(who)
	if user == nil {
		return func() {}, nil
	}
	return s.watches.add(user.Name, 1, uint64(user.Quota.MaxWatches), "watches")
}

// OpenStream is OpenWatch for a stream or a wait for a lock or a message, which takes memory even if
// it has no watch. Only users with a quota of watches are limited.
func (s *Service) OpenStream(who rpc.Credentials) (release func(), err error) {
	return s.OpenWait(who, 0)
}

// cursorsPerStream is how many cursors take about the memory of a watch.
const cursorsPerStream = 32

// OpenWait is OpenStream for a wait with a number of cursors.
func (s *Service) OpenWait(who rpc.Credentials, cursors int) (release func(), err error) {
	user := s.userOf(who)
	if user == nil {
		return func() {}, nil
	}
	var most uint64
	if q := user.Quota; q.MaxWatches > 0 {
		most = uint64(q.MaxWatches) + uint64(q.MaxLeases) + spareStreams
	}
	return s.streams.add(user.Name, uint64(1+cursors/cursorsPerStream), most,
		"long-running calls and waits for locks or messages")
}

// userOf returns nil if authentication is not enabled, or if the caller is not a user.
func (s *Service) userOf(who rpc.Credentials) (user *access.Subject) {
	if state := s.AccessState(); state != nil && state.AuthEnabled() && !who.Embedded {
		user, _ = rights.Identify(state, who, time.Now())
	}
	return user
}

func (w *openCounts) add(user string, n, most uint64, what string) (release func(), err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if most > 0 && w.open[user]+n > most {
		return func() {}, &model.InvalidError{Field: "quota", Err: model.ErrQuota, Problem: fmt.Sprintf(
			"the user %s may have %d %s on each node: close some, or raise the quota", user, most, what)}
	}
	if w.open == nil {
		w.open = map[string]uint64{}
	}
	w.open[user] += n
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.open[user] -= n
		if w.open[user] == 0 {
			delete(w.open, user)
		}
	}, nil
}
