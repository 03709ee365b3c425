package table_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func userWithTags(count, length int) (u user) {
	for i := range count {
		u.Tags = append(u.Tags, fmt.Sprintf("%0*d", length, i))
	}
	return u
}

func TestAFailedBuildShowsItsReasonUntilItResumes(t *testing.T) {
	for name, bad := range map[string]user{
		"duplicate":   {Tags: []string{"taken"}},
		"long value":  userWithTags(1, 5000),
		"many values": userWithTags(20000, 1),
		"many bytes":  userWithTags(60, 3000),
	} {
		t.Run(name, func(t *testing.T) {
			onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
				shown := func() tableview.Index {
					view, err := tableview.NewReader(store, tableview.Options{}).Open(ctx, "users", tableview.Declared{})
					require.NoError(t, err)
					return view.Indexes[0]
				}
				users := newUsers()
				require.NoError(t, users.On(store).Put(ctx, "ann", user{Tags: []string{"taken"}}))
				require.NoError(t, users.On(store).Put(ctx, "bob", bad))
				require.NoError(t, users.On(store).Put(ctx, "eve", userWithTags(1603, 6)))
				byTag := table.UniqueMultiIndex(users, "tag", tags)

				err := byTag.BuildWith(ctx, store, table.BuildOptions{BatchRows: 2})
				require.ErrorContains(t, err, "bob")
				require.NotContains(t, err.Error(), "nothing was")
				require.Equal(t, "failed", shown().State)
				require.Contains(t, shown().Failure, "bob")
				_, err = byTag.Query().First(ctx, store)
				require.ErrorIs(t, err, table.ErrNotBuilt)
				require.ErrorContains(t, err, "bob")

				require.NoError(t, users.On(store).Delete(ctx, "bob"))
				require.NoError(t, table.Prepare(ctx, store, users))
				require.Equal(t, "ready", shown().State)
				require.NoError(t, byTag.Verify(ctx, store))
			})
		})
	}
}

func TestPendingRowsThatExceedATransactionBlockNoOthers(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		byTag := table.MultiIndex(users, "tag", tags)
		require.NoError(t, table.Prepare(ctx, store, users))
		older := newUsers().On(store)
		require.NoError(t, older.Put(ctx, "ann", userWithTags(16384, 1)))
		require.NoError(t, older.Put(ctx, "bob", userWithTags(16384, 1)))
		require.NoError(t, older.Put(ctx, "eve", userWithTags(1, 1)))
		require.NoError(t, table.Prepare(ctx, store, users))
		require.Len(t, dump(t, store, "users/index/tag/1/new/"), 2)
		require.Equal(t, []string{"ann", "bob", "eve"}, keysOf(t, byTag.Where("0").Rows(ctx, store)))
	})
}

func TestARowCannotOutgrowOneDelete(t *testing.T) {
	// A third of the values fits into a put, and two thirds into a delete. All of them don't.
	for name, third := range map[string]user{"values": userWithTags(6000, 1), "bytes": userWithTags(1500, 320)} {
		for _, legacy := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " legacy=", legacy), func(t *testing.T) {
				onLargeStore(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
					store := cluster.Store(0)
					if legacy {
						createLegacy(t, store, "thirds")
					}
					thirds := table.New[string, int]("thirds")
					from := func(least int) func(int) []string {
						return func(n int) []string {
							if n < least {
								return nil
							}
							return third.Tags
						}
					}
					for n := 1; n <= 3; n++ {
						table.MultiIndex(thirds, fmt.Sprint(n), from(n))
					}
					on := thirds.On(store)
					key := strings.Repeat("k", 2*len(third.Tags[0]))
					require.NoError(t, on.Put(ctx, key, 1))
					require.NoError(t, on.Put(ctx, key, 2))
					putErr := on.Put(ctx, key, 3)
					buildErr := table.MultiIndex(thirds, "built", from(1)).Build(ctx, store)
					for _, err := range []error{putErr, buildErr} {
						require.ErrorIs(t, err, kv.ErrTooLarge)
						require.ErrorContains(t, err, "can delete the row")
					}
					require.NoError(t, on.Delete(ctx, key))
				})
			})
		}
	}
}

func TestARowWithinTheReleasedLimitsIsAccepted(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		require.NoError(t, users.On(store).Put(ctx, "ann", userWithTags(1024, 1)))
		for i := range 17 {
			require.NoError(t, table.MultiIndex(users, fmt.Sprint(i), tags).Build(ctx, store))
		}
		require.NoError(t, users.On(store).Put(ctx, "ann", userWithTags(1023, 1)))
	})
}
