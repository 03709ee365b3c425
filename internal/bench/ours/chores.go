package ours

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/chores"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// Chores implements chores.Cluster, for an embedded store.
func (c *cluster) Chores(ctx context.Context, keys int) (map[string]func() error, error) {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return nil, err
	}
	store, ok := db.(*kv.Store)
	if !ok {
		return nil, load.ErrUnsupported
	}
	var deleted kv.DeleteResult
	var lease kv.LeaseID
	users := table.New[int, teamUser]("users")
	indexed := table.New[int, teamUser]("users")
	table.Index(indexed, "team", func(u teamUser) int { return u.Team })
	return map[string]func() error{
		chores.Nothing:  func() error { return nil },
		chores.LoadKeys: func() error { return loadKeys(ctx, store, "segments/", keys, kv.PutOptions{}) },
		chores.DeletePrefix: func() (err error) {
			deleted, err = store.DeletePrefix(ctx, []byte("segments/"))
			if err == nil && deleted.Deleted != uint64(keys) {
				err = fmt.Errorf("ours: expected to delete %d keys, found %d", keys, deleted.Deleted)
			}
			return err
		},
		chores.Compact:    func() error { return store.Compact(ctx, deleted.Revision) },
		chores.LoadTable:  func() error { return loadUsers(ctx, store, users, keys/5) },
		chores.BuildIndex: func() error { return table.Prepare(ctx, store, indexed) },
		chores.DeleteRows: func() error {
			_, err := indexed.Query().To(keys/10).Delete(ctx, store, table.BulkOptions{})
			return err
		},
		chores.DropTable: func() error { return indexed.Drop(ctx, store, table.BulkOptions{}) },
		chores.LoadLease: func() (err error) {
			if lease, err = store.Grant(ctx, time.Hour); err != nil {
				return err
			}
			return loadKeys(ctx, store, "ephemeral/", keys/10, kv.PutOptions{Lease: lease})
		},
		chores.EndLease: func() error { return store.Revoke(ctx, lease) },
	}, nil
}

// loadKeys writes keys with 100 random bytes as an ordinary client does, in one transaction after another.
func loadKeys(ctx context.Context, store *kv.Store, prefix string, count int, opts kv.PutOptions) error {
	const batch = 500
	value := make([]byte, 100)
	for first := 0; first < count; first += batch {
		err := kv.Update(ctx, store, func(tx *kv.Tx) error {
			for number := first; number < min(first+batch, count); number++ {
				for i := range value {
					value[i] = byte(rand.Uint32())
				}
				tx.PutWith(fmt.Appendf(nil, "%s%030d", prefix, number), value, opts)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// teamUser is the row of the chores' table.
type teamUser struct {
	Name string
	Team int
}

func loadUsers(ctx context.Context, store *kv.Store, users *table.Table[int, teamUser], count int) error {
	if err := table.Prepare(ctx, store, users); err != nil {
		return err
	}
	all := func(yield func(int, teamUser) bool) {
		for number := range count {
			if !yield(number, teamUser{Name: strings.Repeat("n", 100), Team: rand.N(10_000)}) {
				return
			}
		}
	}
	_, err := users.On(store).Load(ctx, all, table.BulkOptions{})
	return err
}
