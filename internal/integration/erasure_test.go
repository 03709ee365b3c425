package integration_test

import (
	"bytes"
	"crypto/sha256"
	"io"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// secret returns bytes that compression leaves as they are.
func secret(name string) []byte {
	sum := sha256.Sum256([]byte(name))
	return sum[:]
}

// files holds contents by path.
type files map[string][]byte

// holding returns the extensions of the files that have a secret, or the names of those without an extension.
func (all files) holding(name string) (kinds []string) {
	for file, data := range all {
		if !bytes.Contains(data, secret(name)) {
			continue
		}
		if ext := path.Ext(file); ext != "" {
			file = ext
		}
		kinds = append(kinds, file)
	}
	return kinds
}

func (all files) addDisk(t *testing.T, disk fs.FS, name string) {
	children, err := disk.List(name)
	if err != nil {
		all[name], err = fs.ReadFile(disk, name)
		require.NoError(t, err)
	}
	for _, child := range children {
		all.addDisk(t, disk, path.Join(name, child))
	}
}

func (all files) addTree(t *testing.T, disk vfs.FS, name string) {
	info, err := disk.Stat(name)
	require.NoError(t, err)
	if info.IsDir() {
		children, err := disk.List(name)
		require.NoError(t, err)
		for _, child := range children {
			all.addTree(t, disk, path.Join(name, child))
		}
		return
	}
	f, err := disk.Open(name)
	require.NoError(t, err)
	defer f.Close()
	all[name], err = io.ReadAll(f)
	require.NoError(t, err)
}

// filesOf returns all files of a node of package kvtest.
func filesOf(t *testing.T, disk fs.FS) files {
	synctest.Wait()
	all := files{}
	all.addDisk(t, disk, "data")
	var engine pebble.Options
	disk.(interface{ ConfigurePebble(*pebble.Options) }).ConfigurePebble(&engine)
	all.addTree(t, engine.FS, "/")
	return all
}

func archivedFiles(t *testing.T, dir string) files {
	synctest.Wait()
	all := files{}
	all.addTree(t, vfs.Default, dir)
	return all
}

// The test follows "Erase deleted data" in docs/operations/disk-space.md.
func TestDeletedDataCanBeErased(t *testing.T) {
	for name, engine := range map[string]kv.EngineKind{"btree": kv.BTree, "pebble": kv.Pebble} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testErasure(t, engine) })
		})
	}
}

func testErasure(t *testing.T, engine kv.EngineKind) {
	const keep = 2 * time.Minute
	ctx, dir, disks := t.Context(), t.TempDir(), map[int]fs.FS{}
	c := kvtest.NewWith(t, 3, kvtest.Options{Engine: engine, Voters: 3, Configure: func(i int, o *kv.HostOptions) {
		disks[i] = o.Node.FS
		o.Archive = kv.ArchiveOptions{Storage: archive.Dir(dir), Keep: keep, RestoreIfEmpty: true}
	}})
	db, customers := c.Store(0), table.New[int, []byte]("customers")
	var last kv.Appended
	for i, prefix := range []string{"", "kept "} {
		require.NoError(t, customers.On(db).Put(ctx, i, secret(prefix+"row")))
		_, err := db.Stream("audit").Append(ctx, secret(prefix+"message"))
		require.NoError(t, err)
		last, err = c.Log(0).Append(ctx, secret(prefix+"entry"))
		require.NoError(t, err)
	}
	time.Sleep(keep / 2)
	deleted := []string{"row", "message", "entry"}
	for _, i := range c.Replicas() {
		disk, backups := filesOf(t, disks[i]), archivedFiles(t, dir)
		for _, name := range deleted {
			require.Contains(t, disk.holding(name), ".seg", name)
			require.NotEmpty(t, backups.holding(name), name)
		}
		require.Contains(t, disk.holding("row"), ".img")
		if engine == kv.Pebble {
			require.Contains(t, disk.holding("row"), ".sst")
		}
	}

	require.NoError(t, customers.On(db).Delete(ctx, 0))
	require.NoError(t, db.Stream("audit").Trim(ctx, 1))
	require.NoError(t, c.Log(0).Trim(ctx, last.Index))
	compactAll(t, db)
	time.Sleep(keep)
	for _, old := range c.Replicas() {
		c.AddReplicas(1)
		c.StopReplicas(old)
	}
	time.Sleep(2 * keep)

	places := []files{archivedFiles(t, dir)}
	for _, i := range c.Replicas() {
		places = append(places, filesOf(t, disks[i]))
	}
	for i, place := range places {
		for _, name := range deleted {
			require.Empty(t, place.holding(name), "the %s, in place %d", name, i)
			require.NotEmpty(t, place.holding("kept "+name), "the other %s, in place %d", name, i)
		}
	}

	// What is left of the archive restores the rest.
	c.StopReplicas(c.Replicas()...)
	restored := c.AddReplicas(3)[0]
	row, err := customers.On(c.Store(restored)).Get(ctx, 1)
	require.NoError(t, err)
	require.Equal(t, secret("kept row"), row)
	requireMessage(t, c.Store(restored), 1, secret("kept message"))
	entry, err := c.Log(restored).Get(ctx, last.Index)
	require.NoError(t, err)
	require.Equal(t, secret("kept entry"), entry.Body)
}
