package table_test

import (
	"crypto/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// clientWithRules enables authentication, and returns a client that has only these rights.
func clientWithRules(t *testing.T, cluster *kvtest.Cluster, rules ...string) kv.DB {
	role, token := access.Role{Name: "login"}, rand.Text()
	for _, text := range rules {
		rule, err := access.ParseRule(text)
		require.NoError(t, err)
		role.Rules = append(role.Rules, rule)
	}
	_, err := cluster.Store(0).ChangeAccess(t.Context(), 0,
		access.SetUser(access.User{Name: "root", Roles: []string{"admin"}}),
		access.SetToken(access.Token{User: "root", Hash: access.HashToken(rand.Text())}),
		access.SetRole(role),
		access.Force(), // A test may have cut a node off.
		access.SetUser(access.User{Name: "login", Roles: []string{"login"}}),
		access.SetToken(access.Token{User: "login", Hash: access.HashToken(token)}))
	require.NoError(t, err)
	return cluster.ClientWith(client.Options{Token: token})
}

func TestRightsOnOneIndexSufficeToQueryIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, ctx := kvtest.New(t, 1), t.Context()
		users := newUsers()
		table.UniqueIndex(users, "email", email)
		byCity := table.Index(users, "city", city)
		require.NoError(t, users.On(cluster.Store(0)).Put(ctx, "ann", user{Email: "Ann@x", City: "Oslo"}))
		db := clientWithRules(t, cluster, "read kv:users/catalog", "read kv:users/row/*", "read kv:users/index/email/*")

		// Each query has its own declaration, because only the first one compares the index.
		query := func() table.Query[string, string, user] {
			return table.UniqueIndex(newUsers(), "email", email).Where("Ann@x")
		}
		require.Equal(t, []string{"ann"}, keysOf(t, query().Rows(ctx, db)))
		count, err := query().Count(ctx, db)
		require.NoError(t, err)
		require.Equal(t, 1, count)
		inTx := func(tx *txn.Tx) error {
			require.Equal(t, []string{"ann"}, keysOf(t, query().RowsIn(tx)))
			return nil
		}
		require.NoError(t, txn.Read(ctx, db, inTx))
		require.NoError(t, txn.Update(ctx, db, inTx))

		_, err = table.UniqueIndex(newUsers(), "email", lowerEmail).Where("ann@x").First(ctx, db)
		require.ErrorIs(t, err, table.ErrIndexMismatch, "a changed index function is still noticed")
		_, err = byCity.Where("Oslo").First(ctx, db)
		require.ErrorIs(t, err, client.ErrDenied)
	})
}

func TestAReaderWithoutTheRightToDeadlinesGetsNoExpiredRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, ctx := kvtest.New(t, 1), t.Context()
		rows := newUsers().On(cluster.Store(0))
		require.NoError(t, rows.PutWith(ctx, "ann", user{}, table.PutOptions{TTL: time.Minute}))
		require.NoError(t, rows.Put(ctx, "bob", user{}))
		db := clientWithRules(t, cluster, "read kv:users/row/*")
		cluster.Stop(0)
		time.Sleep(time.Minute) // The deadline passes, but the lease does not.
		cluster.Restart(0)

		users := newUsers()
		for name, read := range map[string]func() error{
			"get":   func() error { return errOf(users.On(db).Get(ctx, "ann")) },
			"local": func() error { return errOf(users.On(db).At(kv.Local).Get(ctx, "ann")) },
			"first": func() error { return errOf(users.Query().First(ctx, db)) },
			"count": func() error { return errOf(users.Query().Count(ctx, db)) },
			"transaction": func() error {
				return txn.Read(ctx, db, func(tx *txn.Tx) error { return errOf(users.Get(tx, "ann")) })
			},
		} {
			assert.NoError(t, errOf(users.On(db).Get(ctx, "bob")), name)
			assert.ErrorIs(t, read(), client.ErrDenied, name)
		}
	})
}

func errOf[T any](_ T, err error) error { return err }
