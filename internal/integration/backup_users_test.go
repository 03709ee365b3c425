package integration_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

var rootWithPassword = []string{"user root", "token password:root"}

func withPassword(t *testing.T, password string) *kv.Store {
	t.Helper()
	s := kvtest.New(t, 1).Store(0)
	_, err := s.ChangeAccess(t.Context(), 0,
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetToken(access.Password("root", access.HashToken(password), [16]byte{1})))
	require.NoError(t, err)
	return s
}

func TestUsersAreRestoredBeforeKeysAndQuotasAfterThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		from := withPassword(t, "old")
		_, err := from.Put(ctx, []byte("a"), []byte("private"))
		require.NoError(t, err)
		_, err = from.ChangeAccess(ctx, 0, access.SetQuota(access.Quota{Prefix: []byte("a"), MaxBytes: 1}))
		require.NoError(t, err)
		to := kvtest.New(t, 1).Store(0)
		var protected []bool
		opts := backup.Options{Access: to, Progress: func(uint64) {
			state, err := to.Access(ctx)
			require.NoError(t, err)
			protected = append(protected, state.AuthEnabled())
		}}
		done, err := backup.Restore(ctx, to, strings.NewReader(fileOf(t, from)), opts)
		require.NoError(t, err)
		require.Equal(t, backup.Restored{Keys: 1, Records: 3, Credentials: rootWithPassword}, done)
		require.Equal(t, []bool{true}, protected)
	})
}

func TestARestoredPasswordReplacesTheCurrentOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		file := fileOf(t, withPassword(t, "old"))
		to := withPassword(t, "new")
		require.ErrorContains(t, kv.Restore(ctx, to, strings.NewReader(file), kv.RestoreOptions{}), "password:root")
		require.NoError(t, kv.Restore(ctx, to, strings.NewReader(file), kv.RestoreOptions{Overwrite: true}))
		state, err := to.Access(ctx)
		require.NoError(t, err)
		require.Len(t, state.Tokens(), 1)
		require.Equal(t, access.HashToken("old"), state.Tokens()[0].Hash)
	})
}

// remoteAccess is a client as a backup.AccessStore.
type remoteAccess struct{ *client.Client }

func (r remoteAccess) Access(ctx context.Context) (*access.State, error) {
	state, _, err := r.Client.Access(ctx)
	return state, err
}

func TestACallerWithoutTLSRestoresUsersFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		from := withPassword(t, "old")
		_, err := from.Put(ctx, []byte("a"), nil)
		require.NoError(t, err)
		to := kvtest.New(t, 3)
		c := to.Client()
		var meanwhile error
		opts := backup.Options{Access: remoteAccess{c}, Remote: true, Progress: func(uint64) {
			_, meanwhile = to.Client().Get(ctx, []byte("a"))
		}}
		done, err := backup.Restore(ctx, c, strings.NewReader(fileOf(t, from)), opts)
		require.NoError(t, err)
		require.Equal(t, backup.Restored{Keys: 1, Records: 2, Credentials: rootWithPassword}, done)
		require.ErrorIs(t, meanwhile, client.ErrDenied)
		state, err := to.Store(0).Access(ctx)
		require.NoError(t, err)
		require.Len(t, state.Tokens(), 1, "the temporary token is gone")
	})
}

func TestARestoreNamesTheCredentialsThatItBringsBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		file := fileOf(t, withPassword(t, "old"))
		to := withPassword(t, "new")
		done, err := backup.Restore(t.Context(), to, strings.NewReader(file), backup.Options{Access: to, Overwrite: true})
		require.NoError(t, err)
		require.Contains(t, strings.Join(done.Warnings(), "\n"), `["token password:root"]`)
	})
}

func TestARestoreNamesATokenThatMayBeAReplacedPassword(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		file := fileOf(t, withPassword(t, "restored"))
		to := withPassword(t, "old")
		unmarked := access.Token{Hash: access.HashToken("old"), User: "root"}
		_, err := to.ChangeAccess(t.Context(), 0, access.SetToken(unmarked))
		require.NoError(t, err)
		done, err := backup.Restore(t.Context(), to, strings.NewReader(file), backup.Options{Access: to})
		require.NoError(t, err)
		require.Contains(t, strings.Join(done.Warnings(), "\n"), `stay valid, including ["`+unmarked.ID())
	})
}

func TestProtectedKeysAreNotRestoredWhereTheirUsersDoNotCount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		file := fileOf(t, withPassword(t, "old"))
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			other := kv.StoreGroup(3, "other")
			other.SegmentSize = opts.Groups[0].SegmentSize
			opts.Groups = append(opts.Groups, other)
		}})
		restore := func(store string) error {
			return kv.Restore(t.Context(), c.Host(0).Store(store), strings.NewReader(file), kv.RestoreOptions{})
		}
		require.ErrorContains(t, restore("other"), "would not protect")
		require.NoError(t, restore("kv"))
		require.NoError(t, restore("other"))
	})
}
