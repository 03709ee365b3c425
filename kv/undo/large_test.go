package undo

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// racingStore calls afterGet between a read and whatever its caller does next.
type racingStore struct {
	embedded
	afterGet func()
}

func (s racingStore) Get(ctx context.Context, key []byte) (model.Item, error) {
	defer s.afterGet()
	return s.Store.Get(ctx, key)
}

func TestALargeValueNeverOverwritesAConcurrentWrite(t *testing.T) {
	t.Parallel()
	key := bytes.Repeat([]byte("k"), kvlimit.MaxKeyBytes)
	for name, test := range map[string]struct {
		concurrent model.Op
		spare      int
		err        error
	}{
		"put":           {model.Put(key, nil), 4000, nil},
		"delete":        {model.Delete(key), 4000, nil},
		"no guard fits": {model.Put(key, nil), 100, model.ErrTooLarge},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			s := kvtest.New(t, 1).Store(0)
			seen, err := s.Put(ctx, key, nil)
			require.NoError(t, err)
			db := racingStore{embedded{s}, func() {
				_, err := s.Txn(ctx, model.Do(test.concurrent))
				require.NoError(t, err)
			}}
			w := writer{db: db, tables: tablecatalog.NewGuard(s, 0, nil), opts: new(Options),
				result: Result{Keys: map[Action]uint64{}}}
			past := &model.Item{Value: make([]byte, s.Group().MaxBody()-len(key)-test.spare)}
			change := Change{Action: Update, Key: key, Past: past, Current: &model.Item{ModRevision: seen}}
			require.NoError(t, w.write(ctx, []*edit{{Change: change}}), name)
			require.ErrorIs(t, w.tooLarge, test.err, name)
			require.Zero(t, w.result.Keys[Update], name)
			item, _ := s.Get(ctx, key) // It may be deleted.
			require.Zero(t, len(item.Value), name)
		})
	}
}
