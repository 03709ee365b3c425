package console

import (
	"cmp"
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
)

// lockRows is the number of locks on a page, and lockWaiters that of the waiters shown for each. The
// page of a lock's keys lists them all.
const (
	lockRows    = 50
	lockWaiters = 10
)

type lockList struct {
	Prefix []byte
	Rows   []lockRow
	Next   string
}

type lockRow struct {
	Name []byte
	// Waiters begins with the holder. More is the number of those that are left out.
	Waiters []waiterRow
	More    int
}

type waiterRow struct {
	rpc.Waiter
	// For is how long it has held the lock or waited for it, 0 if that is unknown. As in "ledgerkv locks", a holder
	// counts from its request until it has reported when it acquired the lock.
	For time.Duration
}

func (v *visit) locks() (any, error) {
	v.chooseStore()
	args := &rpc.LocksArgs{Prefix: v.prefix(), After: []byte(v.query.Get("after")), Limit: lockRows}
	r := service.Request{Op: service.OpLocks,
		Invalid: cmp.Or(kv.RangeOptions{Prefix: args.Prefix}.Validate(), kv.RangeOptions{From: args.After}.Validate())}
	return read(v, r, func(ctx context.Context, r *service.Request, g service.Group) (*lockList, error) {
		result, err := v.c.Locks(ctx, r, g, args)
		if err != nil {
			return nil, err
		}
		l := &lockList{Prefix: args.Prefix}
		if result.More {
			l.Next = v.Link("locks", "prefix", args.Prefix, "after", result.Next)
		}
		for _, lock := range result.Locks {
			l.Rows = append(l.Rows, lockRowOf(lock))
		}
		return l, nil
	})
}

func lockRowOf(lock rpc.Lock) lockRow {
	row := lockRow{Name: lock.Name}
	for i, w := range lock.Waiters[:min(len(lock.Waiters), 1+lockWaiters)] {
		waiter, since := waiterRow{Waiter: w}, w.Requested
		if i == 0 && !w.Acquired.IsZero() {
			since = w.Acquired
		}
		if !since.IsZero() {
			waiter.For = max(time.Since(since), 1)
		}
		row.Waiters = append(row.Waiters, waiter)
	}
	row.More = lock.Total - len(row.Waiters)
	return row
}
