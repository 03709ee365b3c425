package etcd

import (
	"context"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	// shortestTTL is in seconds. With the default election timeout, etcd grants no shorter lease.
	shortestTTL = 2
	// campaignPause is the time between two campaigns of a candidate.
	campaignPause = 50 * time.Millisecond
)

// Campaign starts the member's candidate unless it runs, and returns its terms.
func (m *member) Campaign() string { return m.candidate.Answer(m.elect) }

// elect is a standby.Election. It campaigns again after any error, as a service would.
func (m *member) elect(ctx context.Context, lead func(context.Context, uint64)) error {
	for {
		m.campaignOnce(ctx, lead)
		select {
		case <-time.After(campaignPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// campaignOnce campaigns in a new session, and leads until that ends.
func (m *member) campaignOnce(ctx context.Context, lead func(context.Context, uint64)) {
	session, err := concurrency.NewSession(m.client, concurrency.WithTTL(shortestTTL), concurrency.WithContext(ctx))
	if err != nil {
		return
	}
	defer session.Close()
	alive := session.Ctx() // It ends when the lease is no longer renewed.
	election := concurrency.NewElection(session, "bench/election")
	if election.Campaign(alive, memberName(m.spec.Node)) == nil {
		lead(alive, uint64(election.Rev()))
	}
}
