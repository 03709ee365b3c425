package conformance_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/behind"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

func TestEmbeddedWaitersFailOnAReplicaThatIsBehind(t *testing.T) {
	behind.Each(t, func(t *testing.T, c *behind.Cluster, f behind.Fault) {
		ctx, session := t.Context(), sessionOn(t, c.Store(0))
		_, err := coord.NewElection(sessionOn(t, c.Store(1)), "job").Campaign(ctx, nil)
		require.NoError(t, err)
		lock := func() error {
			_, err := coord.NewMutex(session, "job").Lock(ctx)
			return err
		}
		observe := func() (err error) {
			for _, err = range coord.NewElection(session, "job").Observe(ctx) {
			}
			return err
		}
		locking, observing := inBackground(lock), inBackground(observe)
		campaigning := inBackground(func() error {
			_, err := coord.NewElection(session, "job").Campaign(ctx, nil)
			return err
		})
		time.Sleep(5 * time.Second)
		require.Zero(t, len(locking)+len(observing)+len(campaigning), "the replica is healthy")

		f.Begin(c)
		c.Write("missed")
		time.Sleep(7 * time.Second) // a waiter spends up to 2 s on leaving the queue
		requireBehind(t, f, locking, "Lock")
		requireBehind(t, f, campaigning, "Campaign")
		requireBehind(t, f, observing, "Observe")

		observing = inBackground(observe)
		time.Sleep(2 * time.Second)
		requireBehind(t, f, observing, "a later Observe")
	})
}
