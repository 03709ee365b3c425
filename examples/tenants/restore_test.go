//go:build long && drill && linux

package main

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/process"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// The disks are tmpfs mounts, so the test needs root. With 100 tenants they take up to 2.2 GiB of memory.
func TestTenantsComeBackOntoTheDisksThatTheyHad(t *testing.T) {
	d := newDrill(t)
	d.replicas = d.replicas[:6]
	backups := t.TempDir()
	for _, r := range d.replicas {
		disk, err := process.NewDisk(r.dir, diskBytes())
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, disk.Close()) })
		r.env = append(r.env, "TENANTS_ENGINE=pebble", "TENANTS_ARCHIVE="+backups, "TENANTS_ARCHIVE_KEY="+secret)
	}
	d.start(d.replicas...)
	d.outgrowOneDisk()
	d.stopTogether()
	d.report("the stop")
	requireEncrypted(t, backups)

	for _, r := range d.replicas {
		entries, err := os.ReadDir(r.dir)
		require.NoError(t, err)
		for _, e := range entries {
			require.NoError(t, os.RemoveAll(filepath.Join(r.dir, e.Name())))
		}
	}
	d.start(d.replicas...)
	d.report("the restore")
	for _, o := range d.acknowledged {
		d.awaitConfirmed(o)
	}
	d.report(fmt.Sprintf("reading all %d orders", len(d.acknowledged)))

	next := request(len(d.acknowledged))
	d.dropAndRestore(next, false)
	d.dropAndRestore(next+1, true)
	d.report("two drops and restores")
	d.stopTogether()
}

func diskBytes() int64 { return 64<<20 + int64(*tenants)*3<<20 }

// item returns 128 KiB of text that does not compress.
func (o request) item() string {
	random := rand.New(rand.NewPCG(*seed, uint64(o)))
	item := make([]byte, 96<<10)
	for i := range item {
		item[i] = byte(random.Uint32())
	}
	return base64.RawURLEncoding.EncodeToString(item)
}

func (o request) tenant() string { return fmt.Sprint("t", int(o)%*tenants) }

// used returns the MiB in use on each disk, and their sum.
func (d *drill) used() (each []int64, sum int64) {
	for _, r := range d.replicas {
		free, total, err := fs.OS.Space(r.dir)
		require.NoError(d.t, err)
		mib := int64(total-free) >> 20
		each = append(each, mib)
		sum += mib
	}
	return each, sum
}

func (d *drill) report(after string) {
	used, _ := d.used()
	d.t.Logf("%v: %v of %d MiB in use after %s", time.Since(d.began).Round(time.Second), used, diskBytes()>>20, after)
}

func (d *drill) must(r *replica, method, path string) {
	_, err := r.call(method, path)
	require.NoError(d.t, err, "%s %.40s at %s", method, path, r.name)
}

func (d *drill) place(o request) {
	d.must(d.replicas[int(o)%len(d.replicas)], "PUT", o.path()+"?item="+o.item())
	d.acknowledged = append(d.acknowledged, o)
}

// outgrowOneDisk creates the tenants, and places orders until one replica of each would overflow a disk.
func (d *drill) outgrowOneDisk() {
	_, empty := d.used()
	d.createTenants()
	d.report("creating the tenants")
	for used := empty; (used-empty)/3 <= diskBytes()>>20; _, used = d.used() {
		for range *tenants {
			d.place(request(len(d.acknowledged)))
		}
	}
	d.report(fmt.Sprint(len(d.acknowledged), " orders"))
}

func (d *drill) stopTogether() {
	var stopping sync.WaitGroup
	for _, r := range d.replicas {
		stopping.Go(func() {
			if err := r.process.Stop(syscall.SIGTERM); err != nil {
				d.t.Errorf("stopping %s: %v\n%s", r.name, err, r.process.Output())
			}
		})
	}
	stopping.Wait()
}

func requireEncrypted(t *testing.T, backups string) {
	plain := []byte(request(0).item()[:64])
	size := 0
	err := filepath.WalkDir(backups, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		require.False(t, bytes.Contains(data, plain), "%s shows an order", path)
		size += len(data)
		return err
	})
	require.NoError(t, err)
	t.Logf("the archive has %d MiB", size>>20)
}

// awaitConfirmed fails at once if the order is missing or wrong.
func (d *drill) awaitConfirmed(o request) {
	item := o.item()
	d.await("the confirmation of "+o.path(), func() error {
		body, err := d.replicas[(int(o)+1)%len(d.replicas)].call("GET", o.path())
		require.NoError(d.t, err, o.path())
		if body == fmt.Sprintf(`{"Item":%q,"Confirmed":true}`, item) {
			return nil
		}
		require.True(d.t, body == fmt.Sprintf(`{"Item":%q,"Confirmed":false}`, item), "%s is %.80s", o.path(), body)
		return errors.New("it is not confirmed")
	})
}

// dropAndRestore drops a tenant right after an order, and restores it. Paused workers leave the order's job to the
// restored store. Running ones race with the drop.
func (d *drill) dropAndRestore(o request, paused bool) {
	ctx, name, path := d.t.Context(), prefix+o.tenant(), "/tenants/"+o.tenant()
	if paused {
		require.NoError(d.t, stream.Pause(ctx, d.admin.DB(name), "placed", "confirmations"))
	}
	d.place(o)
	d.must(d.replicas[0], "DELETE", path)
	_, err := d.replicas[0].call("GET", o.path())
	require.ErrorIs(d.t, err, statusError(http.StatusNotFound))
	d.must(d.replicas[1], "POST", path+"/restore")
	db := d.admin.DB(name)
	if paused {
		require.EqualValues(d.t, 1, d.writes(db, o), "the order is there, and its job has not run")
		require.NoError(d.t, stream.Resume(ctx, db, "placed", "confirmations"))
	}
	d.awaitConfirmed(o)
	d.await("the end of the jobs", func() error {
		for consumer, err := range stream.Consumers(ctx, db, "placed") {
			require.NoError(d.t, err)
			if consumer.Lag > 0 {
				return fmt.Errorf("%d are left", consumer.Lag)
			}
		}
		return nil
	})
	require.EqualValues(d.t, 2, d.writes(db, o), "one write places the order, and each run of its job adds one")
}

// writes returns how often an order's row was written.
func (d *drill) writes(db kv.DB, o request) uint64 {
	all, err := db.Range(d.t.Context(), kv.RangeOptions{})
	require.NoError(d.t, err)
	item := []byte(o.item())
	i := slices.IndexFunc(all.Items, func(row kv.Item) bool { return bytes.Contains(row.Value, item) })
	require.NotEqual(d.t, -1, i, "%s is lost", o.path())
	return all.Items[i].Version
}
