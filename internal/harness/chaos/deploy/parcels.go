package main

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
)

// schema names the declarations of the service's table.
type schema string

const (
	oldSchema schema = "old"
	// newSchema adds the field Scans, widens Weight, adds an index and changes another.
	newSchema schema = "new"
	// incompatibleSchema changes a field from a number to a string.
	incompatibleSchema schema = "incompatible"
)

// parcel counts a row's updates: Weight those of all replicas, and Scans those of replicas with newSchema.
type parcel struct{ Weight, Scans int }

func (p parcel) updatedBy(s schema) parcel {
	p.Weight++
	if s == newSchema {
		p.Scans++
	}
	return p
}

// parcels updates the rows of a table. It has few, so that each schema rewrites what the other has written.
type parcels struct {
	mu       sync.Mutex
	requests int
	// sent and acknowledged are the rows if all requests were applied, and if only the acknowledged ones were.
	sent, acknowledged map[string]parcel
}

func newParcels() *parcels {
	return &parcels{sent: map[string]parcel{}, acknowledged: map[string]parcel{}}
}

func (p *parcels) request(ctx context.Context, r *replica) error {
	p.mu.Lock()
	p.requests++
	id := strconv.Itoa(rand.IntN(int(math.Sqrt(float64(p.requests))))) // The table grows, so each schema creates rows.
	p.sent[id] = p.sent[id].updatedBy(r.schema)
	p.mu.Unlock()
	if err := r.call(ctx, "PUT", "/parcels/"+id, nil); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acknowledged[id] = p.acknowledged[id].updatedBy(r.schema)
	return nil
}

func (p *parcels) verify(ctx context.Context, r *replica) error {
	if err := r.call(ctx, "GET", "/parcels/verify", nil); err != nil {
		return err
	}
	p.mu.Lock()
	acknowledged := maps.Clone(p.acknowledged) // before the read, which must see all of them
	p.mu.Unlock()
	var found map[string]parcel
	if err := r.call(ctx, "GET", "/parcels", &found); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := checkParcels(found, acknowledged, p.sent); err != nil {
		return fmt.Errorf("%v: %w", r, err)
	}
	return nil
}

// checkParcels returns an error unless each field counts all acknowledged updates, and none that was not sent.
func checkParcels(found, acknowledged, sent map[string]parcel) error {
	for _, id := range slices.Sorted(maps.Keys(acknowledged)) {
		if row, least := found[id], acknowledged[id]; row.Weight < least.Weight || row.Scans < least.Scans {
			return fmt.Errorf("parcel %s has lost an acknowledged write: expected at least %+v, found %+v",
				id, least, row)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		most, known := sent[id]
		if !known {
			return fmt.Errorf("parcel %s was never sent", id)
		}
		if row := found[id]; row.Weight > most.Weight || row.Scans > most.Scans {
			return fmt.Errorf("parcel %s has a write that was not sent: expected at most %+v, found %+v", id, most, row)
		}
	}
	return nil
}
