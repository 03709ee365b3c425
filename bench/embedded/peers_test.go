package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/ours"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

func TestEverySystemKeepsItsRowsAndRefusesDuplicates(t *testing.T) {
	systems := ours.Systems()[:2]
	for _, p := range peers {
		systems = append(systems, p)
	}
	for _, system := range systems {
		t.Run(system.Info().Name, func(t *testing.T) {
			const orgs, rows = 3, 3 * indexed.RowsPerOrg
			ctx := t.Context()
			cluster, err := system.Start(ctx, load.Setup{Shape: load.OneNode, Dir: t.TempDir()})
			require.NoError(t, err)
			defer func() { require.NoError(t, cluster.Close()) }()
			table := cluster.(indexed.Table)
			var users []indexed.User
			for id := range int64(rows) {
				users = append(users, indexed.NewUser(id, orgs))
			}
			require.NoError(t, table.PrepareUsers(ctx))
			require.NoError(t, table.LoadUsers(ctx, users))
			require.NoError(t, table.InsertUser(ctx, indexed.NewUser(rows, orgs)))
			require.NoError(t, table.CloseFiles(ctx))
			require.NoError(t, table.OpenFiles(ctx))
			require.NoError(t, table.PrepareUsers(ctx))

			require.Error(t, table.InsertUser(ctx, indexed.User{ID: 0, Email: "new"}))
			require.Error(t, table.InsertUser(ctx, indexed.User{ID: rows + 1, Email: users[0].Email}))
			for org, want := range []int{indexed.RowsPerOrg, indexed.RowsPerOrg, indexed.RowsPerOrg, 1, 0} {
				found, err := table.QueryUsers(ctx, int64(org))
				require.NoError(t, err)
				require.Equal(t, want, found, "organization %d", org)
			}
			if system.Info().Can(load.OneNode, indexed.Read) {
				readable := cluster.(indexed.Readable)
				users[1].Created++
				require.NoError(t, readable.ReplaceUsers(ctx, users[1:2]))
				checkReads(t, readable.Reader(), append(users, indexed.NewUser(rows, orgs)))
			}
		})
	}
}

// checkReads compares the reads of a table with its rows, which are fewer than a page.
func checkReads(t *testing.T, table indexed.Reader, users []indexed.User) {
	ctx := t.Context()
	for _, want := range users {
		got, err := table.GetUser(ctx, want.ID)
		require.NoError(t, err)
		require.Equal(t, want, got)
		got, err = table.FindUser(ctx, want.Email)
		require.NoError(t, err)
		require.Equal(t, want, got)
		found, err := table.PageUsers(ctx, want.ID)
		require.NoError(t, err)
		require.Equal(t, len(users)-int(want.ID), found)
	}
	count, err := table.CountUsers(ctx)
	require.NoError(t, err)
	require.Equal(t, len(users), count)
	count, err = table.CountByOrg(ctx, 1, 3)
	require.NoError(t, err)
	require.Equal(t, 2*indexed.RowsPerOrg, count)
	count, err = table.PageByOrg(ctx, 1)
	require.NoError(t, err)
	require.Equal(t, len(users)-indexed.RowsPerOrg, count)
	_, err = table.GetUser(ctx, int64(len(users)))
	require.Error(t, err)
	_, err = table.FindUser(ctx, "nobody")
	require.Error(t, err)
}
