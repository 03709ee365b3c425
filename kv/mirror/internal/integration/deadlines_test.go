package integration_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestEntriesDisappearAtTheirDeadlines(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		f.do(put("m/a", "2s"), put("m/b", "3s"), put("m/c", "never"), put("m/d", "-1s"))
		began := time.Now()
		var calls atomic.Int64
		m := mirror.NewTyped(f.ctx, f.Store(0), options, mirror.Codec[string, []byte]{
			EncodeKey: func(key string) ([]byte, error) { return []byte(key), nil },
			Decode:    func(item model.Item) (string, []byte, error) { return string(item.Key), item.Value, nil },
			Deadlines: func(ctx context.Context, items []model.Item) ([]time.Time, error) {
				if calls.Add(1)%2 == 1 {
					return nil, errDown
				}
				times := make([]time.Time, len(items))
				for i, item := range items {
					if ttl, err := time.ParseDuration(string(item.Value)); err == nil {
						times[i] = began.Add(ttl)
					} else if string(item.Value) == "hang" {
						<-ctx.Done()
					}
				}
				return times, nil
			},
		})
		defer m.Close()
		next := subscribe(t, f, m)
		require.Equal(t, []string{"m/a >2s", "m/b >3s", "m/c >never"}, next())
		first := f.wait(m, 0)
		require.Equal(t, []string{"m/a 2s>"}, next())
		require.Equal(t, 2*time.Second, time.Since(began))
		_, err := m.Get(f.ctx, "m/a")
		require.ErrorIs(t, err, model.ErrNotFound)

		f.do(del("m/a"), put("m/b", "5s"))
		require.Equal(t, []string{"m/b 3s>5s"}, next())
		f.do(put("m/e", "hang"))
		require.Equal(t, []string{"m/b 5s>"}, next())
		require.Equal(t, 5*time.Second, time.Since(began))
		last := f.wait(m, 0)
		for e := range last.All() {
			require.Equal(t, "m/c", e.Key)
		}
		require.Equal(t, 1, last.Len())
		require.Equal(t, 3, first.Len())
	})
}
