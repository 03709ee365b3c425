package guide

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type Job struct {
	ID, Owner, State string
	Cost             int
}

var (
	jobs    = table.New[string, Job]("jobs")
	byState = table.Index(jobs, "state", func(j Job) string { return j.State })
	credit  = table.New[string, int]("credit")
)

var errNoCredit = errors.New("not enough credit")

func submit(ctx context.Context, db kv.DB, job Job) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		left, err := credit.Get(tx, job.Owner)
		if err != nil {
			return err
		}
		if left < job.Cost {
			return errNoCredit
		}
		credit.Put(tx, job.Owner, left-job.Cost)
		return jobs.Create(tx, job.ID, job) // table.ErrExists if the ID is taken
	})
}

func schedule(ctx context.Context, db kv.DB) error {
	for job, err := range byState.All(ctx, db, "queued") {
		if err != nil {
			return err
		}
		err = kv.Update(ctx, db, func(tx *kv.Tx) error {
			tx.Require(coord.Fence(ctx))
			job, err := jobs.Get(tx, job.ID) // It may have changed since the query.
			if errors.Is(err, kv.ErrNotFound) {
				return nil
			}
			if err != nil || job.State != "queued" {
				return err
			}
			job.State = "running"
			jobs.Put(tx, job.ID, job)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func Example() {
	ctx := context.Background()
	parent, err := os.MkdirTemp("", "guide")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(parent)
	dir := filepath.Join(parent, "data")

	store, err := kv.Open(kv.Options{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()

	if err := credit.On(store).Put(ctx, "ann", 10); err != nil {
		log.Fatal(err)
	}
	left, err := credit.On(store).Get(ctx, "ann") // kv.ErrNotFound if there is no such row
	fmt.Println(left, err)

	fmt.Println(submit(ctx, store, Job{ID: "backup", Owner: "ann", State: "queued", Cost: 7}))
	fmt.Println(submit(ctx, store, Job{ID: "report", Owner: "ann", State: "queued", Cost: 7}))
	for job, err := range byState.All(ctx, store, "queued") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(job.ID, "is queued")
	}

	watchAndLead(ctx, store)
	backUp(ctx, store, filepath.Join(parent, "restored"))
	// Output:
	// 10 <nil>
	// <nil>
	// not enough credit
	// backup is queued
	// {backup ann queued 7} <nil>
	// backup is now running
	// 3 <nil>
}

func watchAndLead(ctx context.Context, store *kv.Store) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	cache := jobs.Mirror(ctx, store)
	defer cache.Close()
	job, err := cache.Get(ctx, "backup") // blocks only until the table is loaded
	fmt.Println(job, err)

	go coord.WhileLeader(ctx, store, "scheduler", func(ctx context.Context, token coord.Token) {
		for range cache.Updates(ctx) { // now, and after each change
			if err := schedule(ctx, store); err != nil {
				log.Print(err)
				return // resigns, and campaigns again
			}
		}
	})
	for update, err := range cache.Updates(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		if job, _ := update.Snapshot.Get("backup"); job.State == "running" {
			break
		}
	}
	notify := func(job Job) {
		fmt.Println(job.ID, "is now", job.State)
		stop()
	}
	for update, err := range cache.Updates(ctx) {
		if err != nil {
			break // ctx has ended, or the mirror has stopped
		}
		for _, change := range update.Changes {
			if change.New != nil { // nil if the row was deleted
				notify(change.New.Value)
			}
		}
	}
}

func backUp(ctx context.Context, store *kv.Store, dir string) {
	empty, err := kv.Open(kv.Options{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	defer empty.Close()

	var backup bytes.Buffer // or a file
	if err := store.Backup(ctx, &backup); err != nil {
		log.Fatal(err)
	}
	if err := kv.Restore(ctx, empty, &backup, kv.RestoreOptions{}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(credit.On(empty).Get(ctx, "ann"))
}

// This example needs other hosts, so it is only compiled.
func Example_join() {
	ctx := context.Background()
	store, err := kv.Open(kv.Options{
		Dir:       "data",
		Node:      "n2",
		Listen:    "host-b:7412",
		Seeds:     []string{"host-a:7412", "host-b:7412", "host-c:7412"}, // the same on every node
		AllowJoin: true,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	err = store.Host().WaitJoined(ctx) // returns once this node votes and has caught up
	fmt.Println(err)
}

func TestAJobSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cluster := t.Context(), kvtest.New(t, 3)
		if err := credit.On(cluster.Store(0)).Put(ctx, "ann", 10); err != nil {
			t.Fatal(err)
		}
		if err := submit(ctx, cluster.Store(0), Job{ID: "backup", Owner: "ann", Cost: 3}); err != nil {
			t.Fatal(err)
		}
		cluster.Crash(0)
		if _, err := jobs.On(cluster.Store(1)).Get(ctx, "backup"); err != nil {
			t.Fatal(err)
		}
	})
}

// The guide opens a single node without a port, and later grows it.
func TestANodeThatBeganAloneGrows(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	open := func(opts kv.Options) *kv.Store {
		store, err := kv.Open(opts)
		require.NoError(t, err)
		t.Cleanup(func() { store.Close() })
		return store
	}
	dir := t.TempDir()
	alone := open(kv.Options{Dir: dir})
	require.NoError(t, credit.On(alone).Put(ctx, "ann", 10))
	require.NoError(t, alone.Close())

	address := testproc.Address(t)
	open(kv.Options{Dir: dir, Node: "n1", Listen: address, AllowJoin: true})
	second := open(kv.Options{Dir: t.TempDir(), Node: "n2", Listen: testproc.Address(t), Seeds: []string{address}})
	require.NoError(t, second.Host().WaitJoined(ctx))
	left, err := credit.On(second).Get(ctx, "ann")
	require.NoError(t, err)
	require.Equal(t, 10, left)
}
