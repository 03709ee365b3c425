package archiver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/throttle"
)

func TestTheLimitOfAListingAppliesToEachPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := timedListing(t.Context(), new(timedStorage), dataDir, func(ctx context.Context, _ string) (any, error) {
			for range 60 {
				time.Sleep(time.Minute)
				throttle.Progress(ctx)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Hour+storageTimeout, time.Since(began))
	})
}

func TestAListingThatReportsNoPagesGetsTheTimeThatItNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(timedStorage)
		list := func(dir string, length time.Duration) error {
			_, err := timedListing(t.Context(), s, dir, func(ctx context.Context, _ string) (any, error) {
				return nil, clock.Sleep(ctx, length)
			})
			return err
		}
		for range 2 {
			require.ErrorIs(t, list(dataDir, time.Hour), context.DeadlineExceeded)
			require.ErrorIs(t, list(membersDir, 6*time.Minute), context.DeadlineExceeded)
		}
		require.NoError(t, list(dataDir, time.Hour))
		require.NoError(t, list(dataDir, time.Second))
		require.ErrorIs(t, list(dataDir, 6*time.Minute), context.DeadlineExceeded)
	})
}
