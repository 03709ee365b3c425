package streams_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The store itself fills the disks, before its first snapshot, behind one old message.
func TestAStoreThatFillsItsDisksCanBeFreed(t *testing.T) {
	body := make([]byte, 12<<10)
	appending := kv.Append("big", body)
	do := func(op kv.Op) func(context.Context, *kv.Store, kv.Revision) error {
		return func(ctx context.Context, s *kv.Store, _ kv.Revision) error {
			_, err := s.Txn(ctx, kv.Do(op))
			return err
		}
	}
	compact := func(ctx context.Context, s *kv.Store, newest kv.Revision) error { return s.Compact(ctx, newest-1) }
	for i, way := range []struct {
		name string
		fill kv.Op
		free func(context.Context, *kv.Store, kv.Revision) error
	}{
		{"delete", appending, do(kv.DeleteStream("big"))},
		{"trim a part", appending, do(model.TrimStream("big", 50))},
		{"by size", appending, do(kv.SetRetention("big", kv.Retention{KeepBytes: 100 << 10}))},
		{"by age", appending, do(kv.SetRetention("big", kv.Retention{KeepFor: time.Second}))},
		{"compact", kv.Put(b("key"), body), compact},
	} {
		for j, nodes := range []int{1, 3} {
			t.Run(fmt.Sprint(way.name, " on ", nodes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
					defer cancel()
					s := smallDisks(t, nodes, hosttest.Engines[(i+j)%2]).Store(0)
					_, err := s.Stream("old").Append(ctx, b("forgotten"))
					require.NoError(t, err)
					time.Sleep(2 * time.Second) // until it is indexed
					require.NoError(t, way.free(ctx, s, fillDisks(ctx, t, s, way.fill)))
					time.Sleep(8 * time.Second)
					for range 15 {
						time.Sleep(200 * time.Millisecond)
						_, err = s.Txn(ctx, kv.Do(way.fill))
						require.NoError(t, err)
					}
					require.Equal(t, b("forgotten"), hosttest.ReadAll(t, s, "old")[0].Body)
				})
			})
		}
	}
}

// smallDisks returns a cluster whose leader has the most space, and so accepts more than the others can store.
func smallDisks(t *testing.T, nodes int, engine kv.EngineKind) *kvtest.Cluster {
	c := kvtest.NewWith(t, nodes, kvtest.Options{Engine: engine, Seed: 1, Configure: func(i int, opts *kv.HostOptions) {
		opts.Node.FS.(hosttest.FaultyDisk).SetCapacity(uint64(2<<20 - i<<17))
		opts.Groups[0].SegmentSize = 1 << 16
	}})
	c.SetLeader(0)
	return c
}

// fillDisks repeats op until it is refused for good, and returns the last revision.
func fillDisks(ctx context.Context, t *testing.T, s *kv.Store, op kv.Op) (newest kv.Revision) {
	for refused := 0; refused < 4; {
		r, err := s.Txn(ctx, kv.Do(op))
		newest = max(newest, r.Revision)
		if err != nil {
			require.ErrorIs(t, err, kv.ErrDiskFull)
			refused++
			time.Sleep(time.Second)
		}
	}
	return newest
}
