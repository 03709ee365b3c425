package archives_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// muteShare answers no Put or Get while it is silent.
type muteShare struct {
	archive.Storage
	silent atomic.Bool
}

func (s *muteShare) Put(ctx context.Context, name string, data []byte) error {
	if s.silent.Load() {
		<-ctx.Done()
	}
	return s.Storage.Put(ctx, name, data)
}

func (s *muteShare) Get(ctx context.Context, name string) ([]byte, error) {
	if s.silent.Load() {
		<-ctx.Done()
	}
	return s.Storage.Get(ctx, name)
}

// The recipes allow a stop 90 seconds.
func TestCloseEndsItsUpkeepWhenTheArchiveFallsSilent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		share := &muteShare{Storage: archive.Dir(t.TempDir())}
		b := &agingBucket{Storage: share}
		c := newShortRuns(t, 1, b)
		time.Sleep(11 * time.Second)
		b.delay.Store(int64(4 * time.Minute))
		endRun(t, c, false)
		hosttest.Put(t, c.Store(0), "k")
		time.AfterFunc(10*time.Second, func() { share.silent.Store(true) })
		assert.NoError(t, closeWithin(t, c.Host(0), 90*time.Second))
	})
}
