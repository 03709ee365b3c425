// Command guide is the order service that docs/guides/embedding.md builds. The script "replicas" runs it.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type Order struct {
	Item      string
	Confirmed bool
}

var (
	orders = table.New[string, Order]("orders")
	placed = stream.New[string]("placed") // the IDs of the orders to confirm
)

// place stores an order and enqueues its confirmation, or does neither.
func place(ctx context.Context, db kv.DB, id, item string) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		placed.Append(tx, id)
		return orders.Create(tx, id, Order{Item: item}) // table.ErrExists if the ID is taken
	})
}

// confirm handles one message of the stream.
func confirm(ctx context.Context, job stream.Job[string]) error {
	log.Printf("confirming order %q", job.Value) // Send the email here.
	return job.Commit(ctx, func(tx *kv.Tx) error {
		order, err := orders.Get(tx, job.Value)
		if err != nil {
			return err
		}
		order.Confirmed = true
		orders.Put(tx, job.Value, order)
		return nil
	})
}

// work prepares the store, sets prepared, and then confirms orders until ctx ends.
func work(ctx context.Context, store *kv.Store, prepared *atomic.Bool) error {
	if err := store.Host().WaitJoined(ctx); err != nil {
		return err
	}
	if err := table.Prepare(ctx, store, orders); err != nil {
		return err
	}
	if err := store.Stream("placed").SetRetention(ctx, kv.Retention{RemoveConsumed: true}); err != nil {
		return err
	}
	prepared.Store(true)
	opts := stream.WorkOptions{MaxAttempts: 300, StopTimeout: 2 * time.Second}
	return placed.Work(ctx, store, "confirmations", opts, confirm)
}

// find reads an order from this replica, which works without a majority.
func find(ctx context.Context, db kv.DB, id string) (Order, error) {
	order, err := orders.On(db).At(kv.Local).Get(ctx, id)
	if errors.Is(err, kv.ErrNotFound) {
		return orders.On(db).Get(ctx, id) // It may just have been placed at another replica.
	}
	return order, err
}

func routes(store *kv.Store, prepared *atomic.Bool) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		if err := place(r.Context(), store, r.PathValue("id"), r.FormValue("item")); err != nil {
			fail(w, err)
		}
	})
	mux.HandleFunc("GET /orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		order, err := find(r.Context(), store, r.PathValue("id"))
		if err != nil {
			fail(w, err)
			return
		}
		_ = json.NewEncoder(w).Encode(order)
	})
	checks := store.Host().Handler()
	check := func(w http.ResponseWriter, r *http.Request) { checks.ServeHTTP(statusOnly{w}, r) }
	mux.Handle("GET /readyz", readiness(store.Host(), prepared))
	mux.HandleFunc("GET /livez", check)
	mux.HandleFunc("GET /healthz", check)
	return http.TimeoutHandler(mux, 3*time.Second, "timeout; repeat the request\n")
}

// statusOnly drops the text of a health check, which can name stores and addresses.
type statusOnly struct{ http.ResponseWriter }

func (statusOnly) Write(text []byte) (int, error) { return len(text), nil }

func fail(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, kv.ErrNotFound):
		http.Error(w, err.Error(), http.StatusNotFound)
	case errors.Is(err, table.ErrExists):
		http.Error(w, err.Error(), http.StatusConflict)
	case errors.As(err, new(*kv.InvalidError)):
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// readiness fails until the replica has started. From then on, it passes while the replica can serve local reads.
func readiness(host *kv.Host, prepared *atomic.Bool) http.HandlerFunc {
	var started atomic.Bool
	return func(w http.ResponseWriter, _ *http.Request) {
		check := host.Ready
		if started.Load() {
			check = host.Readable
		}
		switch {
		case check() != nil:
			http.Error(w, "not ready; the log says why", http.StatusServiceUnavailable)
		case !prepared.Load():
			http.Error(w, "preparing the store", http.StatusServiceUnavailable)
		default:
			started.Store(true)
		}
	}
}

func open() (*kv.Store, error) {
	backups := os.Getenv("ORDERS_ARCHIVE")
	if backups == "" {
		return nil, errors.New("set ORDERS_ARCHIVE to a directory that all replicas share")
	}
	ports := server.PortOptions{Client: cmp.Or(os.Getenv("ORDERS_CLIENT"), ":7411"), Admin: os.Getenv("ORDERS_ADMIN")}
	return kv.Open(kv.Options{
		Dir:       cmp.Or(os.Getenv("ORDERS_DIR"), "data"),
		Engine:    kv.Pebble,
		Listen:    cmp.Or(os.Getenv("ORDERS_LISTEN"), ":7412"),
		Seeds:     strings.Split(os.Getenv("ORDERS_SEEDS"), ","),
		Voters:    3,
		Secret:    os.Getenv("ORDERS_SECRET"),
		Zone:      os.Getenv("ORDERS_ZONE"),
		ClusterID: os.Getenv("ORDERS_CLUSTER_ID"),
		Archive:   kv.ArchiveOptions{Storage: archive.Dir(backups), Keep: 7 * 24 * time.Hour, RestoreIfEmpty: true},
		Frontends: []kv.Frontend{server.Frontend(ports)}, // for the ledgerkv command, and /metrics
	})
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err) // Not in run, because log.Fatal would skip store.Close.
	}
}

func run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	store, err := open()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }() // hands over this replica's vote, and takes a last backup

	var prepared atomic.Bool
	web := &http.Server{
		Addr:        cmp.Or(os.Getenv("ORDERS_HTTP"), ":8080"),
		Handler:     routes(store, &prepared),
		ReadTimeout: 10 * time.Second,
	}
	ended := make(chan error, 2)
	workEnded := make(chan struct{})
	go func() { ended <- web.ListenAndServe() }()
	go func() {
		defer close(workEnded)
		ended <- work(ctx, store, &prepared)
	}()
	select {
	case err = <-ended:
	case <-ctx.Done():
	}
	if ctx.Err() == nil {
		return err
	}

	grace, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	if err := web.Shutdown(grace); err != nil {
		log.Print("some requests were cut off: ", err)
	}
	select {
	case <-workEnded:
	case <-grace.Done():
	}
	return nil
}
