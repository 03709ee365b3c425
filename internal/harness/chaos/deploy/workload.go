package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
)

// workload is one use of the service. Its methods are called concurrently.
type workload interface {
	// request sends one write, and returns nil if the replica has acknowledged it.
	request(context.Context, *replica) error
	// verify returns an error if what a replica reads contradicts the acknowledgements so far.
	verify(context.Context, *replica) error
}

func newWorkloads(j *jobs) []workload { return []workload{&orders{}, newParcels(), j} }

// orders places orders with unique IDs. Each Update stores the order and increments a shared count.
type orders struct {
	lastID atomic.Int64

	mu           sync.Mutex
	acknowledged []string
}

func (o *orders) request(ctx context.Context, r *replica) error {
	id := strconv.FormatInt(o.lastID.Add(1), 10)
	if err := r.call(ctx, "PUT", "/orders/"+id, nil); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.acknowledged = append(o.acknowledged, id)
	return nil
}

func (o *orders) verify(ctx context.Context, r *replica) error {
	o.mu.Lock()
	expected := slices.Clone(o.acknowledged) // before the read, which must see all of them
	o.mu.Unlock()
	var found orderList
	if err := r.call(ctx, "GET", "/orders", &found); err != nil {
		return err
	}
	if err := found.check(expected); err != nil {
		return fmt.Errorf("%v: %w", r, err)
	}
	return nil
}

// guideOrders is the workload of the guide's service, which reads orders one by one and has no count.
type guideOrders struct{ orders }

func (o *guideOrders) verify(ctx context.Context, r *replica) error {
	o.mu.Lock()
	expected := slices.Clone(o.acknowledged)
	o.mu.Unlock()
	var found []string
	for _, id := range expected {
		err := r.call(ctx, "GET", "/orders/"+id, nil)
		if err == nil {
			found = append(found, id)
		} else if !hasStatus(err, http.StatusNotFound) {
			return err
		}
	}
	if err := (orderList{IDs: found, Count: len(found)}).check(expected); err != nil {
		return fmt.Errorf("%v: %w", r, err)
	}
	return nil
}

// orderList is what a replica has at one revision.
type orderList struct {
	IDs   []string
	Count int
}

func (l orderList) check(acknowledged []string) error {
	stored := map[string]bool{}
	for _, id := range l.IDs {
		stored[id] = true
	}
	lost := slices.DeleteFunc(slices.Clone(acknowledged), func(id string) bool { return stored[id] })
	if len(lost) > 0 {
		return fmt.Errorf("%d of %d acknowledged orders are lost, the first is %s", len(lost), len(acknowledged), lost[0])
	}
	if l.Count != len(l.IDs) {
		return fmt.Errorf("%d orders are stored and %d were counted, so an Update was not applied exactly once",
			len(l.IDs), l.Count)
	}
	return nil
}
