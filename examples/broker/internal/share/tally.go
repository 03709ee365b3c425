package share

import (
	"context"
	"fmt"
)

// maxHosts bounds a Tally, which starts over at this size.
const maxHosts = 1 << 16

// Client is the sender of a request.
type Client interface {
	// Host returns the address of the client, without a port.
	Host() string
}

type clientKey struct{}

// WithClient returns a context whose additions count for a client's host.
func WithClient(ctx context.Context, c Client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// Tally counts what each host has added. The zero value is empty. It is not safe for concurrent use.
type Tally struct{ added map[string]int }

// Add counts n things for the client of ctx, if there is one. It fails if the client's host already
// has its share. used is how many things exist.
func (t *Tally) Add(ctx context.Context, n, used, limit int) error {
	client, ok := ctx.Value(clientKey{}).(Client)
	if !ok || n == 0 {
		return nil
	}
	host := client.Host()
	own := min(t.added[host], used) // some may have been deleted
	if own >= 3*(limit-used) {
		return fmt.Errorf("host %s has added %d, and the last %d are kept for other hosts", host, own, limit-used)
	}
	if t.added == nil || len(t.added) == maxHosts {
		t.added = map[string]int{}
	}
	t.added[host] = own + n
	return nil
}
