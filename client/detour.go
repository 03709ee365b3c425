package client

import (
	"context"
	"errors"
	"fmt"
)

// damageReport collects the errors of nodes on which an entry is damaged or trimmed, while a read
// tries other nodes. It belongs to one goroutine.
type damageReport struct {
	// damage is the first such error, or the *CompactedError with the lowest first index.
	damage error
}

// add records an error. For the first one, it also asks that node for the other nodes' endpoints.
func (d *damageReport) add(ctx context.Context, e *endpoint, damage error) {
	var earliest, removed *CompactedError
	switch {
	case d.damage == nil:
		d.damage = damage
		e.client.statusesOf(ctx, []*endpoint{e}, map[string]string{})
	case errors.As(d.damage, &earliest) && errors.As(damage, &removed) && removed.FirstIndex < earliest.FirstIndex:
		d.damage = damage
	}
}

// explain adds the damage to the final error of a read, which otherwise would only say that no
// other node could serve it.
func (d *damageReport) explain(err error) error {
	if d.damage == nil || err == nil || errors.Is(err, ErrCorrupt) {
		return err
	}
	return fmt.Errorf("%w; and no other node could serve the request: %w", d.damage, err)
}
