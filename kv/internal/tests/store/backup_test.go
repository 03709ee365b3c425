package store_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

func TestBackupRefusesStreamsAndBackupKeysWarnsOfThem(t *testing.T) {
	t.Parallel()
	ctx := hosttest.Context(t)
	logFile, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer logFile.Close()
	store, err := kv.Open(kv.Options{
		Dir: t.TempDir(), Engine: kv.BTree, Logger: slog.New(slog.NewTextHandler(logFile, nil)),
	})
	require.NoError(t, err)
	for range 2 { // without a stream, and with one
		var file bytes.Buffer
		require.NoError(t, store.BackupKeys(ctx, &file))
		require.NoError(t, kv.Restore(ctx, store, &file, kv.RestoreOptions{}))
		_, err = store.Stream("events").Append(ctx, b("1"))
		require.NoError(t, err)
	}
	var refused bytes.Buffer
	require.Regexp(t, "backup create.*--keys-only.*BackupKeys", store.Backup(ctx, &refused))
	require.Zero(t, refused.Len())
	require.NoError(t, store.Close())
	logged, err := os.ReadFile(logFile.Name())
	require.NoError(t, err)
	require.Equal(t, 1, bytes.Count(logged, b("the store has streams")))
	require.Equal(t, 1, bytes.Count(logged, b("the original store had streams")))
}

// TestBackupAndRestore: keys and values come back, from a file and from a stream, with their leases.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	ctx := hosttest.Context(t)
	from, to := hosttest.Open(t, t.TempDir(), kv.BTree), hosttest.Open(t, t.TempDir(), kv.Pebble)
	defer from.Close()
	defer to.Close()
	lease, err := from.Grant(ctx, time.Hour)
	require.NoError(t, err)
	_, err = from.PutWith(ctx, b("leased"), b("1"), kv.PutOptions{Lease: lease})
	require.NoError(t, err)
	large := bytes.Repeat(b("\xff"), 1<<20) // more than a page
	for i := range 3 {
		_, err = from.Put(ctx, fmt.Append(nil, "large", i), large)
		require.NoError(t, err)
	}
	var file bytes.Buffer
	require.NoError(t, from.Backup(ctx, &file))
	require.NoError(t, from.Revoke(ctx, lease))

	half := io.LimitReader(bytes.NewReader(file.Bytes()), 2<<20)
	require.ErrorContains(t, kv.Restore(ctx, to, half, kv.RestoreOptions{}),
		"nothing was restored: the backup: the backup is not complete")
	require.NoError(t, kv.Restore(ctx, to, bytes.NewReader(file.Bytes()), kv.RestoreOptions{}))
	item, err := to.Get(ctx, b("leased"))
	require.NoError(t, err)
	require.Equal(t, "1", string(item.Value))
	require.Equal(t, lease, item.Lease)
	all, err := to.Range(ctx, kv.RangeOptions{Prefix: b("large")})
	require.NoError(t, err)
	require.Len(t, all.Items, 3)
	for _, item := range all.Items {
		require.True(t, bytes.Equal(large, item.Value), string(item.Key))
	}

	stream := io.MultiReader(bytes.NewReader(file.Bytes()))
	require.ErrorIs(t, kv.Restore(ctx, to, stream, kv.RestoreOptions{}), kv.ErrNotEmpty)
	_, err = to.Put(ctx, b("leased"), b("2"))
	require.NoError(t, err)
	require.NoError(t, kv.Restore(ctx, to, stream, kv.RestoreOptions{Overwrite: true}))
	item, err = to.Get(ctx, b("leased"))
	require.NoError(t, err)
	require.Equal(t, "1", string(item.Value))
}

// interfered is a store whose first write is preceded by another client's, and is not answered.
type interfered struct {
	*kv.Store
	before func() error
	writes int
}

func (s *interfered) write(do func() error) error {
	if s.writes++; s.writes > 1 {
		return do()
	}
	if s.before != nil {
		if err := s.before(); err != nil {
			return err
		}
	}
	if err := do(); err != nil {
		return err
	}
	return kv.ErrUncertain
}

func (s *interfered) Txn(ctx context.Context, txn kv.Txn) (r kv.TxnResult, err error) {
	return r, s.write(func() error { r, err = s.Store.Txn(ctx, txn); return err })
}

func (s *interfered) PutWith(ctx context.Context, key, value []byte, opts kv.PutOptions) (r kv.Revision, err error) {
	return r, s.write(func() error { r, err = s.Store.PutWith(ctx, key, value, opts); return err })
}

// TestARestoreChangesNothingThatOthersWrote: the store was empty when it began. What it has put
// itself without an answer does not stop it.
func TestARestoreChangesNothingThatOthersWrote(t *testing.T) {
	t.Parallel()
	ctx := hosttest.Context(t)
	largest := strings.Repeat("k", kvlimit.MaxKeyBytes) // no comparison fits beside it
	for name, value := range map[string]string{"b": "2", largest: strings.Repeat("v", kvlimit.MaxValueBytes)} {
		file := fmt.Sprintf(`{"items": [{"key": "a", "value": "1"}, {"key": %q, "value": %q}], "count": 2}`, name, value)
		for _, others := range []bool{false, true} {
			s := &interfered{Store: hosttest.Open(t, t.TempDir(), kv.BTree)}
			defer s.Close()
			want := value
			if others {
				want = "newer"
				s.before = func() error { _, err := s.Store.Put(ctx, b(name), b(want)); return err }
			}
			_, err := backup.Restore(ctx, s, strings.NewReader(file), backup.Options{})
			if others {
				require.ErrorContains(t, err, "another client is writing")
			} else {
				require.NoError(t, err)
			}
			item, err := s.Get(ctx, b(name))
			require.NoError(t, err)
			require.True(t, want == string(item.Value), "%.10s", item.Value)
		}
	}
}

// TestBackupsHaveTheUsers and whatever belongs to them, also for a program that knows less.
func TestBackupsHaveTheUsers(t *testing.T) {
	t.Parallel()
	ctx := hosttest.Context(t)
	from, to := hosttest.Open(t, t.TempDir(), kv.BTree), hosttest.Open(t, t.TempDir(), kv.BTree)
	defer from.Close()
	defer to.Close()
	made := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	changes := []access.Change{access.SetUser(access.User{Name: "röot", Roles: []string{access.AdminRole}}),
		access.SetQuota(access.Quota{Prefix: b("a/"), MaxBytes: 1 << 40, Rate: 7}),
		access.SetQuota(access.Quota{Prefix: b("\xff"), MaxKeys: 3}),
		access.SetRole(access.Role{Name: "r", Rules: []access.Rule{{Rights: access.Read | access.Write, Group: "kv",
			From: b("a"), To: b("c")}, {Rights: access.Lease}}})}
	for i := range 600 { // more than one change may have
		name := fmt.Sprintf("u%d", i)
		changes = append(changes, access.SetUser(access.User{Name: name, Roles: []string{"r"}}),
			access.SetToken(access.Token{Hash: access.HashToken(name), User: name, Created: made,
				Expires: made.Add(time.Duration(i) * time.Hour)}))
	}
	for some := range slices.Chunk(changes, kvlimit.MaxAccessChanges) {
		_, err := from.ChangeAccess(ctx, 0, some...)
		require.NoError(t, err)
	}
	_, err := from.Put(ctx, b("k"), b("v"))
	require.NoError(t, err)
	var file bytes.Buffer
	require.NoError(t, from.Backup(ctx, &file))
	state := func(s *kv.Store) []access.Change {
		all, err := s.Access(ctx)
		require.NoError(t, err)
		return all.Records()
	}

	require.NoError(t, kv.Restore(ctx, to, bytes.NewReader(file.Bytes()), kv.RestoreOptions{KeysOnly: true}))
	require.Empty(t, state(to))
	_, err = to.ChangeAccess(ctx, 0, access.SetUser(access.User{Name: "other", Roles: []string{access.AdminRole}}),
		access.SetRole(access.Role{Name: "r"}))
	require.NoError(t, err)
	_, err = to.Delete(ctx, b("k"))
	require.NoError(t, err)
	err = kv.Restore(ctx, to, bytes.NewReader(file.Bytes()), kv.RestoreOptions{})
	require.ErrorContains(t, err, `nothing was restored: the role "r" already exists, and differs from the backup`)
	require.NoError(t, kv.Restore(ctx, to, bytes.NewReader(file.Bytes()), kv.RestoreOptions{Overwrite: true}))
	_, err = to.ChangeAccess(ctx, 0, access.RemoveUser("other"))
	require.NoError(t, err)
	require.Equal(t, state(from), state(to))

	for was, is := range map[string]string{`"expires":"2026-01-02T04:04:05Z"`: `"expires":"soon"`,
		`"read,write kv:[a,c)"`: `"rule kv"`, `"roles":["r"]`: `"roles":["s"]`} {
		require.True(t, strings.Contains(file.String(), was), was)
		damaged := strings.Replace(file.String(), was, is, 1)
		opts := kv.RestoreOptions{Overwrite: true, SkipChecksum: true}
		require.ErrorContains(t, kv.Restore(ctx, to, strings.NewReader(damaged), opts), "nothing was restored: ", is)
	}
}
