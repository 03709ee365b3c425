package etcd

import (
	"bytes"
	"crypto/sha256"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/client/backupfile"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/etcd/importer"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// This file runs the matrix on a cluster that is being filled with protected keys.

// requireClosedDuring runs the matrix on the leader and a follower each time that load pauses.
func requireClosedDuring(t *testing.T, load func(to *client.Client, pause func()) error) {
	c := newPlainCluster(t, 2, nil)
	leader := c.sharedEtcd(0)
	follower := c.sharedEtcd(1)
	c.SetLeader(0)
	pauses := 0
	require.NoError(t, load(c.Client(), func() {
		pauses++
		c.requireClosed(0, leader, "client", "etcd")
		c.requireClosed(1, follower, "client", "etcd")
	}))
	require.Positive(t, pauses)
	_, err := c.Store(0).Get(t.Context(), key)
	require.NoError(t, err)
}

func TestARestoreInProgressIsClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		from := kvtest.New(t, 1).ClientWith(client.Options{Token: "secret"})
		_, err := from.ChangeAccess(ctx, 0, access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetToken(access.Token{Hash: access.HashToken("secret"), User: "root"}))
		require.NoError(t, err)
		_, err = from.Put(ctx, key, nil)
		require.NoError(t, err)
		var file bytes.Buffer
		_, err = backupfile.Write(ctx, from, &file, backupfile.WriteOptions{})
		require.NoError(t, err)
		requireClosedDuring(t, func(to *client.Client, pause func()) error {
			_, err := backupfile.Restore(ctx, to, &file, backupfile.RestoreOptions{Progress: func(uint64) { pause() }})
			return err
		})
	})
}

func TestAnImportInProgressIsClosed(t *testing.T) {
	t.Parallel()
	path := protectedSnapshot(t)
	synctest.Test(t, func(t *testing.T) {
		requireClosedDuring(t, func(to *client.Client, pause func()) error {
			opts := importer.Options{Users: func(importer.Users) {}, Progress: func(float64) { pause() }}
			_, err := importer.FromSnapshot(t.Context(), path, to, opts)
			return err
		})
	})
}

// protectedSnapshot writes a snapshot of an etcd that has one key and requires authentication.
func protectedSnapshot(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "snapshot.db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	require.NoError(t, err)
	item, err := proto.Marshal(&mvccpb.KeyValue{Key: key, CreateRevision: 2, ModRevision: 2})
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		for _, name := range []string{"key", "lease", "meta", "auth", "authUsers", "authRoles"} {
			_, err := tx.CreateBucket([]byte(name))
			require.NoError(t, err)
		}
		require.NoError(t, tx.Bucket([]byte("key")).Put([]byte{7: 2, 8: '_', 16: 0}, item))
		return tx.Bucket([]byte("auth")).Put([]byte("authEnabled"), []byte{1})
	}))
	require.NoError(t, db.Close())
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	hash := sha256.Sum256(data)
	require.NoError(t, os.WriteFile(path, append(data, hash[:]...), 0o600))
	return path
}
