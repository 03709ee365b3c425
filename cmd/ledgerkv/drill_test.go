//go:build drill

package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/harness/s3test"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// drill is three server processes under load that archive to a real S3 server.
type drill struct {
	*members
	url, identity string
	// archiving are the servers' flags for the archive.
	archiving []string
	nodes     []*proc
	// client outlives the cluster, as those of applications do.
	client *client.Client
	// writing is read-locked during each round of the load, and rounds counts them.
	writing sync.RWMutex
	rounds  atomic.Int64
}

// TestDrill rehearses the worst day: a mistaken delete, a lost leader, and the loss of every disk.
func TestDrill(t *testing.T) {
	d := startDrill(t)
	stopLoad := d.startLoad()
	d.awaitArchive(time.Now())
	d.awaitLoad()
	watch, tail := d.startWatcher(), d.startLogReader()

	t.Log("deleting a prefix and undoing it")
	d.undoDelete()
	t.Log("killing the node that archives")
	d.failOver()

	t.Log("choosing a time, after which a lock changes hands")
	first := d.lock(15 * time.Second)
	d.writing.Lock()
	want, chosen := d.hashes(d.client), time.Now()
	d.writing.Unlock()
	require.NoError(t, first.Unlock(patient(t)))
	second := d.lock(time.Minute)
	lost, err := d.client.Log("log").Append(patient(t), []byte("after the chosen time"))
	require.NoError(t, err)
	eventually(t, "the log reader is past the chosen time", func() bool { return tail.last.Load() >= uint64(lost.Index) })
	d.awaitArchive(chosen)
	d.awaitLoad()

	t.Log("destroying all three disks")
	stopLoad(d.destroy)
	require.NotContains(t, succeed(t, "backup", "verify", d.url, "--identity", d.identity), "only by checksum")
	restored := d.restoreFirst(d.url, "--identity", d.identity, "--time", chosen.Format(time.RFC3339Nano))
	d.nodes = append(d.nodes, d.startRestored(restored, 3, d.archiving...)...)

	t.Log("comparing hashes")
	require.Equal(t, []string{"new1 voter", "new2 voter", "new3 voter"}, d.roles("kv"))
	require.Equal(t, want, d.hashes(d.connect()))
	require.Contains(t, d.good("compare"), "no differences between 3 replicas")

	t.Log("checking the clients from before")
	require.ErrorIs(t, watch.awaitError(t), client.ErrCompacted)
	require.ErrorIs(t, tail.awaitError(t), client.ErrRestored)
	next := d.lock(time.Minute) // the backup shows the first holder, which has released the lock since
	require.Greater(t, next.token, max(second.token, model.Revision(watch.last.Load())))
	require.False(t, d.guardedWrite(first), "the holder that had released the lock")
	require.False(t, d.guardedWrite(second), "the holder whose lock is not in the backup")
	require.True(t, d.guardedWrite(next))

	t.Log("checking that the new cluster archives to the same place")
	takeover := d.createBackup(d.url, "--take-over", "--recipient", d.archiving[3])
	require.Zero(t, takeover.status, takeover.err)
	d.awaitArchive(time.Now())
	verified := decode[backup.VerificationJSON](t,
		succeed(t, "backup", "verify", d.url, "--identity", d.identity, "-o", "json"))
	require.Len(t, verified.Catalog.Series, 2)
	for _, node := range d.nodes {
		require.NotContains(t, node.errs.String(), s3test.Secret)
	}
	t.Logf("%d rounds of load; restored %v", d.rounds.Load(), want)
}

func startDrill(t *testing.T) *drill {
	d := &drill{members: &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t), election: longElection}}
	d.endpoints = strings.Join([]string{d.port(1, 1), d.port(2, 1), d.port(3, 1)}, ",")
	var recipient string
	recipient, d.identity = newKey(t)
	d.url = s3test.Start(t).URL("drill")
	d.archiving = []string{"--archive", d.url, "--archive-recipients", recipient, "--archive-interval", "500ms"}
	for i := 1; i <= 3; i++ {
		d.nodes = append(d.nodes, d.startNode(i))
	}
	d.client = d.connect()
	for i := range 300 {
		_, err := d.client.Put(patient(t), fmt.Appendf(nil, "config/%03d", i), fmt.Append(nil, i*i))
		require.NoError(t, err)
	}
	return d
}

func (d *drill) startNode(i int) *proc {
	return d.server(i, d.name(i), append(append(d.initial(), "--engine", "pebble"), d.archiving...)...)
}

func (d *drill) connect() *client.Client {
	c, err := client.Open(client.Options{Endpoints: strings.Split(d.endpoints, ","), RetryTimeout: patience})
	require.NoError(d.t, err)
	d.t.Cleanup(func() { c.Close() })
	return c
}

// startLoad writes keys, messages and log entries. stop ends the load during a disaster, and checks
// that no write has failed before that, except for those that a failover left uncertain.
func (d *drill) startLoad() (stop func(disaster func())) {
	c := d.connect()
	ctx, cancel := context.WithCancel(d.t.Context())
	var writers sync.WaitGroup
	var doomed atomic.Bool
	for range 4 {
		writers.Go(func() {
			for ctx.Err() == nil {
				d.writing.RLock()
				n := d.rounds.Add(1)
				key, body := fmt.Appendf(nil, "load/%03d", n%1000), fmt.Append(nil, n)
				_, err := c.Txn(ctx, client.If().Then(client.Put(key, body), client.Append("events", body)))
				if err == nil {
					_, err = c.Log("log").Append(ctx, body)
				}
				d.writing.RUnlock()
				if err != nil && !errors.Is(err, client.ErrUncertain) && !doomed.Load() && ctx.Err() == nil {
					d.t.Errorf("round %d of the load: %v", n, err)
				}
			}
		})
	}
	d.t.Cleanup(writers.Wait)
	return func(disaster func()) {
		doomed.Store(true)
		disaster()
		cancel()
		writers.Wait()
		require.NoError(d.t, c.Close()) // so that nothing is retried in the restored cluster
	}
}

func (d *drill) awaitLoad() {
	goal := d.rounds.Load() + 200
	eventually(d.t, "the load goes on", func() bool { return d.rounds.Load() >= goal })
}

// awaitArchive waits until all groups can be restored to a time.
func (d *drill) awaitArchive(until time.Time) {
	eventually(d.t, "the archive covers "+until.String(), func() bool {
		r := run("backup", "list", d.url, "-o", "json")
		if r.status != 0 {
			return false
		}
		series := decode[archive.Catalog](d.t, r.out).Series
		return series[len(series)-1].Until.After(until)
	})
}

func (d *drill) undoDelete() {
	t, want := d.t, d.good("range", "config/")
	d.good("del", "--prefix", "config/")
	require.Empty(t, d.good("range", "config/"))
	d.awaitLoad()
	found := decode[struct {
		Deletes []struct{ Revision, Keys uint64 }
	}](t, d.good("deletes", "-o", "json")).Deletes
	require.Len(t, found, 1)
	require.EqualValues(t, 300, found[0].Keys)
	undo := []string{"undo", "config/", "--revision", fmt.Sprint(found[0].Revision - 1)}
	require.Contains(t, d.good(append(undo, "--dry-run")...), "config/000")
	require.Empty(t, d.good("range", "config/"))
	d.awaitArchive(time.Now())
	d.good(append(undo, "--archive", d.url, "--identity", d.identity)...)
	require.Equal(t, want, d.good("range", "config/"))
}

// failOver kills the store's leader, waits until another node archives, and restarts it.
func (d *drill) failOver() {
	var leader int
	eventually(d.t, "the store has a leader", func() bool {
		_, err := fmt.Sscanf(d.list("kv").Leader, "n%d", &leader)
		return err == nil
	})
	d.nodes[leader-1].signal(d.t, syscall.SIGKILL)
	<-d.nodes[leader-1].done
	d.awaitLoad()
	d.awaitArchive(time.Now())
	d.nodes = append(d.nodes, d.startNode(leader))
	d.nodes[3].line(d.t, d.name(leader)+" ")
}

func (d *drill) destroy() {
	for _, node := range d.nodes {
		_ = node.cmd.Process.Kill() // one has ended already
	}
	for _, node := range d.nodes {
		<-node.done
	}
	for i := 1; i <= 3; i++ {
		require.NoError(d.t, os.RemoveAll(filepath.Join(d.dir, d.name(i))))
	}
}

// hashes returns the number and a hash of the keys with their revisions, of the messages with their
// offsets, and of the log's entries with their indexes and positions.
func (d *drill) hashes(c *client.Client) map[string]string {
	t, ctx, result := d.t, patient(d.t), map[string]string{}
	hash, count := sha256.New(), 0
	add := func(fields ...any) {
		fmt.Fprintln(hash, fields...)
		count++
	}
	finish := func(name string) {
		require.Positive(t, count, name)
		result[name] = fmt.Sprintf("%d, %.8x", count, hash.Sum(nil))
		hash, count = sha256.New(), 0
	}
	for _, prefix := range []string{"config/", "load/"} { // not the lock, which is released or expires
		for page, err := range paging.Read(ctx, c, client.RangeOptions{Prefix: []byte(prefix)}, 0) {
			require.NoError(t, err)
			for _, item := range page.Items {
				add(item.Key, item.Value, item.CreateRevision, item.ModRevision, item.Version)
			}
		}
	}
	finish("keys")
	for line := range strings.Lines(d.good("stream", "tail", "events", "--all", "--follow=false", "-o", "json")) {
		add(line)
	}
	finish("messages")
	for line := range strings.Lines(d.good("log", "tail", "--from", "1", "--follow=false", "-o", "json")) {
		add(line)
	}
	finish("entries")
	return result
}

// follower is a watcher or log reader that runs until it gets an error.
type follower struct {
	// last is the last revision or index that it has received.
	last  atomic.Uint64
	ended chan error
}

func (d *drill) follow(run func(ctx context.Context, f *follower) error) *follower {
	f := &follower{ended: make(chan error, 1)}
	var running sync.WaitGroup
	running.Go(func() { f.ended <- run(d.t.Context(), f) })
	d.t.Cleanup(running.Wait)
	eventually(d.t, "the follower receives something", func() bool { return f.last.Load() > 0 })
	return f
}

func (f *follower) awaitError(t *testing.T) error {
	eventually(t, "the follower gets an error", func() bool { return len(f.ended) > 0 })
	return <-f.ended
}

// startWatcher watches the load, and fails if it misses a version of a key.
func (d *drill) startWatcher() *follower {
	return d.follow(func(ctx context.Context, f *follower) error {
		versions := map[string]uint64{}
		for batch, err := range d.client.Watch(ctx, client.WatchOptions{Prefix: []byte("load/")}) {
			if err != nil {
				return err
			}
			for _, event := range batch.Events {
				key, version := string(event.Item.Key), uint64(event.Item.Version)
				if last, seen := versions[key]; seen && version != last+1 {
					return fmt.Errorf("%s went from version %d to %d", key, last, version)
				}
				versions[key] = version
				f.last.Store(uint64(event.Item.ModRevision))
			}
		}
		return nil
	})
}

func (d *drill) startLogReader() *follower {
	return d.follow(func(ctx context.Context, f *follower) error {
		for record, err := range d.client.Log("log").Records(ctx, client.FollowOptions{From: 1}) {
			if err != nil {
				return err
			}
			f.last.Store(uint64(record.Index))
		}
		return nil
	})
}

// holder is a session that has taken the lock.
type holder struct {
	*coord.Mutex
	token coord.Token
	held  model.Compare
}

func (d *drill) lock(ttl time.Duration) (h holder) {
	session, err := coord.NewSession(patient(d.t), d.client, coord.SessionOptions{TTL: ttl})
	require.NoError(d.t, err)
	h.Mutex = coord.NewMutex(session, "lock")
	h.token, err = h.Lock(patient(d.t))
	require.NoError(d.t, err)
	h.held, err = h.Held()
	require.NoError(d.t, err)
	return h
}

// guardedWrite reports whether the store accepts a write that requires the lock.
func (d *drill) guardedWrite(h holder) bool {
	result, err := d.client.Txn(patient(d.t), client.If(h.held).Then(client.Put([]byte("guarded"), nil)))
	require.NoError(d.t, err)
	return result.Succeeded
}
