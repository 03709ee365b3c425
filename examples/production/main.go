// Command production is the service of docs/guides/production.md. It stores orders as plain keys.
package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err) // Not in run, because log.Fatal would skip store.Close.
	}
}

func run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	backups := os.Getenv("ORDERS_ARCHIVE")
	if backups == "" {
		return errors.New("set ORDERS_ARCHIVE to a directory that all replicas share")
	}
	host := os.Getenv("ORDERS_HOST") // empty for all interfaces
	store, err := kv.Open(kv.Options{
		Dir:       os.Getenv("ORDERS_DIR"),
		Engine:    kv.Pebble,
		Listen:    host + ":7412",
		Seeds:     strings.Split(os.Getenv("ORDERS_SEEDS"), ","),
		Voters:    3,
		Secret:    os.Getenv("ORDERS_SECRET"),
		Zone:      os.Getenv("ORDERS_ZONE"),
		ClusterID: os.Getenv("ORDERS_CLUSTER_ID"),
		Archive:   kv.ArchiveOptions{Storage: archive.Dir(backups), Keep: 7 * 24 * time.Hour, RestoreIfEmpty: true},
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: host + ":7411", Admin: host + ":7413"})},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }() // hands over the vote, and takes a last backup

	web := &http.Server{Addr: host + ":8080", Handler: routes(store), ReadTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- web.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return web.Shutdown(context.Background()) // waits for the requests in flight
	}
}

func routes(store *kv.Store) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		order, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		_, err = store.Put(r.Context(), []byte("orders/"+r.PathValue("id")), order)
		reply(w, nil, err)
	})
	mux.HandleFunc("GET /orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		item, err := store.Get(r.Context(), []byte("orders/"+r.PathValue("id")))
		reply(w, item.Value, err)
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		reply(w, nil, store.Host().Ready())
	})
	return http.TimeoutHandler(mux, 3*time.Second, "timeout; repeat the request\n")
}

// reply keeps the text of errors off the public port, because it can name stores and addresses.
func reply(w http.ResponseWriter, body []byte, err error) {
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = w.Write(body)
	case errors.Is(err, kv.ErrNotFound):
		w.WriteHeader(http.StatusNotFound)
	case errors.As(err, new(*kv.InvalidError)):
		w.WriteHeader(http.StatusBadRequest)
	default:
		log.Print(err)
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}
