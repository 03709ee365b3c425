package table_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestBackgroundWorkEndsWithItsDB(t *testing.T) {
	for name, open := range map[string]func(*testing.T, *client.Client) (db kv.DB, closeDB func() error){
		"client": func(_ *testing.T, c *client.Client) (kv.DB, func() error) { return c, c.Close },
		"handle": func(_ *testing.T, c *client.Client) (kv.DB, func() error) { return c.DB(c.Group()), c.Close },
		"session": func(t *testing.T, c *client.Client) (kv.DB, func() error) {
			session, err := coord.NewSession(t.Context(), c, coord.SessionOptions{})
			require.NoError(t, err)
			return session, func() error { return session.Close(t.Context()) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db, closeDB := open(t, kvtest.New(t, 1).Client())
				pause := func(ctx context.Context) error {
					<-ctx.Done()
					return ctx.Err()
				}
				result := make(chan error, 1)
				go func() { result <- txscope.WhileOpen(t.Context(), db, pause) }()
				synctest.Wait()
				require.Empty(t, result)

				require.NoError(t, closeDB())
				synctest.Wait()
				require.Len(t, result, 1)
				require.ErrorIs(t, <-result, kv.ErrClosed)
			})
		})
	}
}
