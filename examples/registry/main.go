// Command registry is a replicated job registry. Owners pay for jobs with credit, every replica
// serves HTTP, and one replica at a time schedules the jobs. README.md shows how to run it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// Job is a unit of work. Turn is its place in the schedule, from 1.
type Job struct {
	ID, Owner, State string
	Cost, Turn       uint32
}

const allowance = 1_000_000 // the credit of each owner

var (
	jobs        = table.New[string, Job]("jobs")
	byState     = table.Index(jobs, "state", func(j Job) string { return j.State })
	counters    = table.New[string, uint32]("counters")
	errNoCredit = errors.New("not enough credit")
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err) // Not in run, because log.Fatal would skip store.Close.
	}
}

func run() error {
	name := flag.String("node", "n1", "the name of this replica, and of its directory")
	web := flag.String("http", "127.0.0.1:8081", "the address for HTTP")
	metrics := flag.String("metrics", "", "a private address for /metrics (default: none)")
	listen := flag.String("listen", "127.0.0.1:9081", "the address for other replicas")
	seeds := flag.String("seeds", "", "the first replicas' -listen addresses, separated by spaces; the same on all")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	store, err := kv.Open(kv.Options{
		Dir:    *name,
		Node:   kv.NodeID(*name),
		Listen: *listen,
		Seeds:  strings.Fields(*seeds),
		Voters: 3,
		Secret: os.Getenv("REGISTRY_SECRET"),
	})
	if err != nil {
		return err
	}
	defer store.Close() // It hands over this replica's vote, and the scheduler.

	serving, stopServing := context.WithCancel(context.Background()) // The last requests still need the mirror.
	defer stopServing()
	server := &http.Server{Addr: *web, Handler: start(serving, store), ReadTimeout: 10 * time.Second}
	failed := make(chan error, 2)
	go func() { failed <- server.ListenAndServe() }()
	if *metrics != "" {
		private := &http.Server{Addr: *metrics, Handler: store.Host().Handler(), ReadTimeout: 10 * time.Second}
		defer private.Close()
		go func() { failed <- private.ListenAndServe() }()
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	if err := server.Shutdown(grace); err != nil {
		log.Print("some requests were cut off: ", err)
	}
	return nil
}

// start runs a replica until ctx ends, and returns its HTTP API.
func start(ctx context.Context, store *kv.Store) http.Handler {
	cache := jobs.Mirror(ctx, store)
	election := coord.LeaderOptions{TTL: time.Second}
	go coord.WhileLeaderWith(ctx, store, "scheduler", election, func(ctx context.Context, _ coord.Token) {
		for range cache.Updates(ctx) {
			if err := schedule(ctx, store); err != nil {
				log.Print("the scheduler resigns: ", err)
				return
			}
		}
	})

	mux := http.NewServeMux()
	checks := store.Host().Handler()
	for _, path := range []string{"/healthz", "/livez", "/readyz"} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) { checks.ServeHTTP(statusOnly{w}, r) })
	}
	mux.HandleFunc("GET /jobs/{id}", func(w http.ResponseWriter, r *http.Request) {
		job, err := cache.Get(r.Context(), r.PathValue("id"))
		respond(w, job, err)
	})
	mux.HandleFunc("PUT /jobs/{id}", func(w http.ResponseWriter, r *http.Request) {
		var job Job
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10)).Decode(&job); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		job.ID, job.State, job.Turn = r.PathValue("id"), "queued", 0
		if len(job.ID) > 256 { // A job's index key must fit in every state, or scheduling would stop.
			http.Error(w, "the ID is too long for a key: expected at most 256 bytes", http.StatusBadRequest)
			return
		}
		respond(w, job, submit(r.Context(), store, job))
	})
	return http.TimeoutHandler(mux, 5*time.Second, "timeout; repeat the request")
}

// submit stores a job and charges its owner, or does neither.
func submit(ctx context.Context, db kv.DB, job Job) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		if err := jobs.Create(tx, job.ID, job); err != nil {
			return err
		}
		spent, err := counters.Get(tx, "spent/"+job.Owner)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		if job.Cost > allowance-spent {
			return errNoCredit
		}
		counters.Put(tx, "spent/"+job.Owner, spent+job.Cost)
		return nil
	})
}

// schedule gives each queued job the next turn. ctx is the leader's.
func schedule(ctx context.Context, db kv.DB) error {
	for job, err := range byState.All(ctx, db, "queued") {
		if err != nil {
			return err
		}
		err = kv.Update(ctx, db, func(tx *kv.Tx) error {
			tx.Require(coord.Fence(ctx)) // A former leader's list of jobs may be out of date.
			last, err := counters.Get(tx, "turn")
			if err != nil && !errors.Is(err, kv.ErrNotFound) {
				return err
			}
			job.State, job.Turn = "scheduled", last+1
			jobs.Put(tx, job.ID, job)
			counters.Put(tx, "turn", job.Turn)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func respond(w http.ResponseWriter, job Job, err error) {
	switch {
	case err == nil:
		_ = json.NewEncoder(w).Encode(job)
	case errors.Is(err, kv.ErrNotFound):
		http.Error(w, err.Error(), http.StatusNotFound)
	case errors.Is(err, table.ErrExists), errors.Is(err, errNoCredit):
		http.Error(w, err.Error(), http.StatusConflict)
	case errors.As(err, new(*kv.InvalidError)):
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// statusOnly drops the text of a health check, which can name stores and addresses.
type statusOnly struct{ http.ResponseWriter }

func (statusOnly) Write(text []byte) (int, error) { return len(text), nil }
