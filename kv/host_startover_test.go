package kv_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// startOverTest has the steps that the tests of starting over share.
type startOverTest struct {
	*testing.T
	ctx context.Context
}

func runStartOver(t *testing.T, name string, test func(startOverTest)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			test(startOverTest{t, ctx})
		})
	})
}

func (t startOverTest) expect(err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, expected %v", err, want)
	}
}

func (t startOverTest) put(db kv.DB, key string) error {
	return kv.Update(t.ctx, db, func(tx *kv.Tx) error {
		tx.Put([]byte(key), nil)
		return nil
	})
}

func (t startOverTest) get(s *kv.Store, key string, level kv.ReadLevel) error {
	_, err := s.GetWith(t.ctx, []byte(key), kv.GetOptions{Level: level})
	return err
}

func (t startOverTest) awaitReady(h *kv.Host) {
	t.Helper()
	t.expect(h.WaitJoined(t.ctx), nil)
	for h.Ready() != nil && t.ctx.Err() == nil {
		time.Sleep(20 * time.Millisecond)
	}
	t.expect(h.Ready(), nil)
}

func (t startOverTest) open(engine kv.EngineKind, opts node.Options, more ...kv.GroupOptions) *kv.Host {
	t.Helper()
	opts.Logger = slog.New(slog.DiscardHandler)
	groups := append(more, kv.StoreGroup(1, "kv"))
	for i := range groups {
		groups[i].SegmentSize = 1 << 20
	}
	h, err := kv.OpenHost(t.ctx, kv.HostOptions{Node: opts, Engine: engine, Groups: groups})
	t.expect(err, nil)
	t.Cleanup(func() { _ = h.Stop() })
	return h
}

// startWorker starts a worker, and returns a check that it still handles a message.
func (t startOverTest) startWorker(store *kv.Store) (expectWork func()) {
	jobs := stream.New[string]("jobs")
	events := make(chan error, 8)
	go func() {
		err := jobs.Work(t.ctx, store, "worker", stream.WorkOptions{}, func(context.Context, stream.Job[string]) error {
			events <- nil
			return nil
		})
		events <- errors.Join(errors.New("the worker has ended"), err)
	}()
	return func() {
		t.expect(kv.Update(t.ctx, store, func(tx *kv.Tx) error {
			jobs.Append(tx, "job")
			return nil
		}), nil)
		t.expect(<-events, nil)
	}
}

func (t startOverTest) expectNoAnonymousRead(c *kvtest.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.ctx, 2*time.Second)
	defer cancel()
	_, err := c.Client().GetWith(ctx, []byte("old"), kv.GetOptions{Level: kv.Local})
	if err == nil || errors.Is(err, kv.ErrNotFound) {
		t.Fatalf("an anonymous read was served: %v", err)
	}
}

func TestStartOverRestoresAndKeepsHandles(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		runStartOver(t, string(engine), func(t startOverTest) {
			backups := kv.ArchiveOptions{Storage: archive.Dir(t.TempDir()), RestoreIfEmpty: true}
			c := kvtest.NewWith(t.T, 3, kvtest.Options{
				Engine: engine, Voters: 3, Configure: func(_ int, o *kv.HostOptions) { o.Archive = backups },
			})
			store, log, remote := c.Store(0), c.Log(0), c.ClientWith(client.Options{Token: "root"})
			_, err := c.Host(0).CreateGroup(t.ctx, kv.NewGroup{Name: "placed"})
			t.expect(err, nil)
			t.expect(t.put(c.Host(0).Store("placed"), "old"), nil)
			t.expect(t.put(store, "old"), nil)
			handles := []kv.DB{c.Host(0).DB("kv"), c.Host(0).DB("placed"), remote.DB("placed")}
			for _, db := range handles {
				t.expect(t.put(db, "handle"), nil)
			}
			records, stop := iter.Pull2(log.Records(t.ctx, kv.FollowOptions{}))
			defer stop()
			appendAndRead := func() {
				at, err := log.Append(t.ctx, []byte("entry"))
				t.expect(err, nil)
				if r, err, _ := records(); err != nil || r.Index != at.Index {
					t.Fatalf("read entry %d and %v, expected entry %d", r.Index, err, at.Index)
				}
			}
			appendAndRead()
			watched := make(chan error, 1)
			go func() {
				for _, err := range store.Watch(t.ctx, kv.WatchOptions{Prefix: []byte("none")}) {
					watched <- err
				}
			}()
			_, err = store.ChangeAccess(t.ctx, 0,
				access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
				access.SetToken(access.Token{Hash: access.HashToken("root"), User: "root"}))
			t.expect(err, nil)
			expectWork := t.startWorker(store)
			time.Sleep(6 * time.Second)

			for i := range 3 {
				c.Cut(i, (i+1)%3)
				c.Cut((i+1)%3, i)
				kv.StartOver(c.Host(i))
			}
			prepared := make(chan error, 1)
			go func() { prepared <- table.Prepare(t.ctx, store, table.New[int, string]("orders")) }()
			for _, db := range handles {
				brief, cancel := context.WithTimeout(t.ctx, 5*time.Second)
				if _, err := db.Get(brief, []byte("handle")); errors.Is(err, kv.ErrNoGroup) {
					t.Fatalf("a store is reported missing before it is restored: %v", err)
				}
				<-brief.Done()
				cancel()
			}
			t.expectNoAnonymousRead(c)
			c.Heal()
			t.expect(t.put(store, "new"), nil)
			for i := range 3 {
				t.awaitReady(c.Host(i))
				t.expect(t.get(c.Store(i), "old", kv.Local), nil)
			}
			t.expect(<-prepared, nil)
			expectWork()
			t.expectNoAnonymousRead(c)
			t.expect(<-watched, kv.ErrCompacted)
			appendAndRead()
			t.expect(t.put(remote, "remote"), nil)
			t.expect(t.get(c.Host(0).Store("placed"), "old", kv.Linearizable), nil)
			for _, db := range handles {
				t.expect(t.put(db, "handle"), nil)
			}
			if c.Store(0) != store || c.Host(0).Node().Timeline() == 0 {
				t.Fatal("expected the same store in a restored cluster")
			}
		})
	}
}

func TestStartOverKeepsTheWayToOtherNodes(t *testing.T) {
	runStartOver(t, "a store elsewhere", func(t startOverTest) {
		c := kvtest.NewWith(t.T, 4, kvtest.Options{Voters: 3})
		_, err := c.Host(0).CreateGroup(t.ctx, kv.NewGroup{Name: "placed", Nodes: []string{"n1", "n2", "n3"}})
		t.expect(err, nil)
		t.expect(t.put(c.Host(3).DB("placed"), "before"), nil)
		old := c.Host(3).Node()
		kv.StartOver(c.Host(3))
		for c.Host(3).Node() == old {
			t.expect(t.ctx.Err(), nil)
			time.Sleep(20 * time.Millisecond)
		}
		t.awaitReady(c.Host(3))
		t.expect(t.put(c.Host(3).DB("placed"), "after"), nil)
	})
}

func TestStartOverKeepsCallsWaiting(t *testing.T) {
	for _, want := range []error{nil, kv.ErrClosed} {
		runStartOver(t, fmt.Sprint(want), func(t startOverTest) {
			c := kvtest.NewWith(t.T, 3, kvtest.Options{Voters: 3})
			h, store := c.Host(0), c.Store(0)
			t.expect(t.put(store, "old"), nil)
			c.Isolate(0)
			time.Sleep(5 * time.Second)
			results := make(chan error, 4)
			go func() { results <- t.put(store, "new") }()
			go func() { results <- t.get(store, "old", kv.Linearizable) }()
			for range 2 { // The second time, the node is empty and has not joined.
				before := bridge.Node(h.Node()).Directory()
				kv.StartOver(h)
				go func() { results <- h.WaitJoined(t.ctx) }()
				time.Sleep(3 * time.Second)
				if bridge.Node(h.Node()).Directory() == before || h.Ready() == nil || len(results) > 0 {
					t.Fatalf("expected a new, unready node; Ready is %v, %d calls have ended", h.Ready(), len(results))
				}
				t.expect(h.Healthy(), nil)
				t.expect(t.get(store, "old", kv.Local), kv.ErrNotReady)
				t.expect(h.Group("kv").WaitReplayed(t.ctx), kv.ErrNotReady)
			}
			if want != nil {
				c.Stop(0)
			}
			c.Heal()
			for range cap(results) {
				t.expect(<-results, want)
			}
		})
	}
}

func TestStartOverLeavesADataDirectory(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		runStartOver(t, string(engine), func(t startOverTest) {
			dir := t.TempDir()
			outside, err := kv.NewFactory(kv.Pebble, kv.EngineOptions{Dir: t.TempDir()})
			t.expect(err, nil)
			t.Cleanup(func() { _ = outside.Close() })
			machine := kv.MachineGroup(2, "own", outside)
			h := t.open(engine, node.Options{Dir: dir}, machine)
			own, err := kv.Attach(h.Group("own"))
			t.expect(err, nil)
			defer own.Close()
			for _, key := range []string{"first", "second"} {
				_, err := own.Put(t.ctx, []byte(key), nil)
				t.expect(errors.Join(err, t.put(h.Store("kv"), key)), nil)
				watch, stop := iter.Pull2(own.Watch(t.ctx, kv.WatchOptions{}))
				kv.StartOver(h)
				t.awaitReady(h)
				t.expect(t.get(h.Store("kv"), key, kv.Local), kv.ErrNotFound)
				t.expect(t.get(own, key, kv.Local), kv.ErrNotFound)
				_, err, _ = watch()
				stop()
				t.expect(err, kv.ErrCompacted)
			}
			t.expect(h.Close(), nil)
			aside := t.open(engine, node.Options{Dir: filepath.Join(dir, datadir.AsideDir)}, kv.StoreGroup(2, "own"))
			t.expect(t.get(aside.Store("kv"), "first", kv.Linearizable), kv.ErrNotFound)
			t.expect(t.get(aside.Store("kv"), "second", kv.Linearizable), nil)
		})
	}
}

func TestStartOverSurvivesPowerCuts(t *testing.T) {
	runStartOver(t, "move", func(t startOverTest) {
		before := disk.New(1)
		h := t.open(kv.BTree, node.Options{Dir: "data", FS: before})
		t.expect(fs.WriteFileAtomic(before, "data", "data/config.json", nil), nil)
		kv.StartOver(h) // leaves an earlier copy
		t.awaitReady(h)
		t.expect(errors.Join(t.put(h.Store("kv"), "old"), h.Close()), nil)
		for op, done := 1, false; !done; op++ {
			d := before.KillProcess()
			d.CrashAt(op)
			done = datadir.SetAside(d, "data") == nil
			for seed := range uint64(3) {
				after := d.Crash(disk.Cut{Seed: seed})
				found := t.open(kv.BTree, node.Options{Dir: "data", FS: after})
				if done || bridge.Node(found.Node()).Directory() != bridge.Node(h.Node()).Directory() {
					t.expect(t.get(found.Store("kv"), "old", kv.Linearizable), kv.ErrNotFound)
					t.expect(found.Stop(), nil)
					found = t.open(kv.BTree, node.Options{Dir: "data/" + datadir.AsideDir, FS: after})
				}
				_, err := after.Stat("data/config.json")
				t.expect(errors.Join(err, t.get(found.Store("kv"), "old", kv.Linearizable), found.Stop()), nil)
			}
		}
	})
}

func TestStartOverIsInterruptedByClose(t *testing.T) {
	runStartOver(t, "sweep", func(t startOverTest) {
		network := transport.NewNetwork()
		for op, done := 0, false; !done; op += 5 {
			d := disk.New(1)
			closeAt := make(chan int, 1)
			reached := make(chan struct{})
			d.Before = func(disk.Op) error {
				select {
				case at := <-closeAt:
					if d.Ops() < at {
						closeAt <- at
					} else {
						close(reached)
					}
				default:
				}
				return nil
			}
			h := t.open(kv.BTree, node.Options{Dir: "data", FS: d, Transport: network.Transport("n1")})
			t.awaitReady(h)
			closeAt <- d.Ops() + op
			kv.StartOver(h)
			select {
			case <-reached:
			case <-time.After(time.Second):
				done = true
			}
			_, err := d.Lock("data/" + datadir.LockFile)
			t.expect(err, fs.ErrLocked)
			var stopping sync.WaitGroup
			if op%2 == 0 {
				stopping.Go(func() { _ = h.Stop() })
			}
			t.expect(h.Close(), nil)
			stopping.Wait()
			t.expect(t.get(h.Store("kv"), "key", kv.Linearizable), kv.ErrClosed)
			t.expect(t.open(kv.BTree, node.Options{Dir: "data", FS: d}).Stop(), nil)
		}
	})
}

func TestStartOverReportsAFailure(t *testing.T) {
	for _, file := range []string{"NODE*", "GROUP*"} {
		runStartOver(t, file, func(t startOverTest) {
			d := disk.New(1)
			h := t.open(kv.BTree, node.Options{Dir: "data", FS: d, Transport: transport.NewNetwork().Transport("n1")})
			t.awaitReady(h)
			d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpCreate}, Path: file})
			kv.StartOver(h)
			t.expect(h.WaitJoined(t.ctx), kv.ErrClosed)
			t.expect(t.put(h.Store("kv"), "key"), kv.ErrClosed)
			w := httptest.NewRecorder()
			h.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/livez", nil))
			if w.Code == http.StatusOK || !strings.Contains(w.Body.String(), disk.ErrIO.Error()) {
				t.Fatalf("/livez returned %d %q", w.Code, w.Body)
			}
		})
	}
}

func TestStartOverKeepsACallOfWhileLeading(t *testing.T) {
	runStartOver(t, "restored", func(t startOverTest) {
		backups := kv.ArchiveOptions{Storage: archive.Dir(t.TempDir()), RestoreIfEmpty: true}
		c := kvtest.NewWith(t.T, 3, kvtest.Options{
			Voters: 3, Configure: func(_ int, o *kv.HostOptions) { o.Archive = backups },
		})
		store, tokens, ended := c.Store(1), make(chan kv.Revision, 16), make(chan error, 1)
		go func() {
			ended <- store.WhileLeading(t.ctx, func(ctx context.Context, token kv.Revision) {
				tokens <- token
				<-ctx.Done()
			})
		}()
		before := <-tokens
		time.Sleep(6 * time.Second)
		for i := range 3 {
			kv.StartOver(c.Host(i))
		}
		select {
		case after := <-tokens:
			if after <= before {
				t.Fatalf("token %d follows %d", after, before)
			}
		case err := <-ended:
			t.Fatalf("the call has ended: %v", err)
		}
		c.Stop(1)
		t.expect(<-ended, kv.ErrClosed)
	})
}
