package console

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

type leaseList struct {
	Rows []kvmachine.CountedLease
	Next string
}

func (v *visit) leases() (any, error) {
	v.chooseStore()
	after, r := kv.LeaseID(v.number("after")), service.Request{Op: service.OpListLeases}
	return read(v, r, func(ctx context.Context, r *service.Request, g service.Group) (*leaseList, error) {
		rows, err := r.LeasePage(ctx, g, after, pageRows+1)
		if err != nil {
			return nil, err
		}
		l := &leaseList{Rows: rows}
		if len(l.Rows) > pageRows {
			l.Rows, l.Next = l.Rows[:pageRows], v.Link("leases", "after", l.Rows[pageRows-1].ID)
		}
		return l, nil
	})
}

// leasePage is a lease with one page of its keys.
type leasePage struct {
	kvmachine.CountedLease
	Next string
}

func (v *visit) lease() (any, error) {
	v.chooseStore()
	id := kv.LeaseID(v.number("id"))
	r := service.Request{Op: service.OpInspectLease, Lease: id, Invalid: session.ValidateLease(id)}
	return read(v, r, func(ctx context.Context, r *service.Request, g service.Group) (*leasePage, error) {
		// The store would wait for a leader.
		if err := v.c.Service.WaitForReadLevel(ctx, r, g, kv.Linearizable); err != nil {
			return nil, err
		}
		lease, next, err := r.LeaseKeyPage(ctx, g, []byte(v.query.Get("from")), pageRows)
		p := &leasePage{CountedLease: lease}
		if next != nil {
			p.Next = v.Link("lease", "id", id, "from", next)
		}
		return p, err
	})
}
