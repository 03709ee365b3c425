package txn_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func TestACountAfterWritesConflictsOnlyIfItsResultCanChange(t *testing.T) {
	for name, c := range map[string]struct {
		concurrent      []model.Op
		attempts, count int
	}{
		"another value changes":  {[]model.Op{model.Put(b("k/c"), b("1"))}, 1, 3},
		"another key is created": {[]model.Op{model.Put(b("k/d"), nil)}, 2, 4},
		"the new key replaces another": {
			[]model.Op{model.Put(b("k/new"), nil), model.Delete(b("k/c"))}, 2, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, []string{"k/a", "k/b", "k/c"}, func(f fixture) {
				var count int
				attempts, err := f.update(func(tx *txn.Tx, attempt int) (err error) {
					tx.Put(b("k/new"), nil)
					tx.Add(b("k/a"), 1)
					tx.Delete(b("k/b"))
					tx.Delete(b("k/missing"))
					count, err = tx.Count(model.RangeOptions{Prefix: b("k/")})
					if attempt == 1 {
						f.do(c.concurrent...)
					}
					return err
				})
				require.NoError(f, err)
				require.Equal(f, c.attempts, attempts)
				require.Equal(f, c.count, count)
			})
		})
	}
}

func TestACountIncludesAnyNumberOfWrites(t *testing.T) {
	withStore(t, []string{"k/0", "k/stored"}, func(f fixture) {
		for _, writes := range []int{1, 40} {
			_, err := f.update(func(tx *txn.Tx, _ int) error {
				for i := range writes {
					tx.Put(fmt.Append(nil, "k/", i), nil)
				}
				count, err := tx.Count(model.RangeOptions{Prefix: b("k/")})
				require.Equal(f, writes+1, count)
				return err
			})
			require.NoError(f, err)
		}
	})
}

func TestCountsDoNotSpendTheLimitOfReadsOnWrittenKeys(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		const perCount = 16
		done := errors.New("done") // A test store's entries are too small for the commit.
		_, err := f.update(func(tx *txn.Tx, _ int) error {
			for parent := range kvlimit.MaxOps / perCount {
				prefix := fmt.Sprintf("%04d/", parent)
				for child := range perCount {
					tx.Put(fmt.Append(nil, prefix, child), nil)
				}
				count, err := tx.Count(model.RangeOptions{Prefix: b(prefix)})
				require.NoError(f, err)
				require.Equal(f, perCount, count)
			}
			return done
		})
		require.ErrorIs(f, err, done)
	})
}
