package replica

import (
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// aheadFrom is how far a log's time must be ahead of the cluster's before its timestamps count as wrong.
	aheadFrom = 5 * time.Second
	// receiptStep is the finest resolution of receipts, and maxReceipts bounds their number.
	receiptStep = 10 * time.Millisecond
	maxReceipts = 4096
)

// receipts records when this replica has received entries, while the log's time is ahead and so can't tell.
// The Raft loop writes it, and any goroutine may read it.
type receipts struct {
	mu sync.Mutex
	// list ascends in both fields. Dropping an element is safe: it only makes entries look younger.
	list []receipt
}

// receipt says that the log had the entry last at a time of the cluster.
type receipt struct {
	at   int64
	last raft.Index
}

// note records that the entries up to last are arriving. dated is the log's time before them.
func (a *receipts) note(now, dated int64, last raft.Index) {
	ahead := dated-now > int64(aheadFrom)
	n := len(a.list)
	if !ahead && n == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case !ahead:
		a.list = nil // The clock may have been the wrong one.
		return
	case n > 0 && now < a.list[n-1].at:
		now = a.list[n-1].at
	}
	if n > 1 && now-a.list[n-2].at < int64(receiptStep) {
		a.list = a.list[:n-1]
	}
	if len(a.list) == maxReceipts {
		a.thin(now)
	}
	a.list = append(a.list, receipt{now, last})
}

// thin drops the elements that follow another within 1/64 of their age. At most 1,900 remain. REQUIRES: mu.
func (a *receipts) thin(now int64) {
	kept := a.list[:1]
	for _, x := range a.list[1:] {
		if x.at-kept[len(kept)-1].at > (now-x.at)/64 {
			kept = append(kept, x)
		}
	}
	a.list = kept
}

// truncate forgets the entries from an index on.
func (a *receipts) truncate(from raft.Index) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.list = slices.DeleteFunc(a.list, func(x receipt) bool { return x.last >= from })
}

// ReceivedBefore returns an index up to which this replica had received all entries before t, although they may be
// dated later. It returns 0 unless the log's time is ahead and t has passed. ReceivedBefore does not block.
func (g *Group) ReceivedBefore(t time.Time) raft.Index {
	r := g.current().r
	dated := r.Ledger.Tip().Time
	now := r.Node.Links.AgreedTime(r.Node.Opts.Clock.Wall(), dated)
	if dated-now <= int64(aheadFrom) || t.After(time.Unix(0, now)) {
		return 0
	}
	a := &r.receipts
	a.mu.Lock()
	defer a.mu.Unlock()
	n := sort.Search(len(a.list), func(i int) bool { return !time.Unix(0, a.list[i].at).Before(t) })
	if n == 0 {
		return 0
	}
	return a.list[n-1].last
}
