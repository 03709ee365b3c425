// Command bbolt moves a bbolt database into tables, and serves them from three replicas. See docs/guides/bbolt.md.
//
//	DIR=data1 bbolt move old.db
//	DIR=data1 LISTEN=... SEEDS=... SECRET=... HTTP=... bbolt serve
package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	switch {
	case len(args) == 2 && args[0] == "move":
		return moveFile(ctx, args[1], os.Getenv("DIR"))
	case len(args) == 1 && args[0] == "serve":
		return serve(ctx)
	default:
		return errors.New(`expected "move FILE" or "serve"`)
	}
}

// serve runs one replica until ctx ends.
func serve(ctx context.Context) (err error) {
	address := os.Getenv("HTTP")
	if address == "" {
		return errors.New("set HTTP to the address to serve, such as 127.0.0.1:8001")
	}
	store, err := kv.Open(kv.Options{
		Dir:    os.Getenv("DIR"),
		Engine: kv.Pebble,
		Listen: os.Getenv("LISTEN"),
		Seeds:  strings.Split(os.Getenv("SEEDS"), ","),
		Voters: 3,
		Secret: os.Getenv("SECRET"),
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := store.Host().WaitJoined(ctx); err != nil {
		return err
	}
	if err := requireMoved(ctx, store); err != nil {
		return err
	}

	web := &http.Server{Addr: address, Handler: routes(store), ReadTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- web.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return web.Shutdown(context.Background())
	}
}

func routes(store *kv.Store) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /users/{id}", func(w http.ResponseWriter, r *http.Request) {
		user, err := users.On(store).Get(r.Context(), r.PathValue("id"))
		reply(w, user, err)
	})
	mux.HandleFunc("GET /teams/{id}", func(w http.ResponseWriter, r *http.Request) {
		team, err := teams.On(store).Get(r.Context(), r.PathValue("id"))
		reply(w, team, err)
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		reply(w, "ready", store.Host().Ready())
	})
	return http.TimeoutHandler(mux, 3*time.Second, "timeout; repeat the request\n")
}

func reply(w http.ResponseWriter, value any, err error) {
	switch {
	case err == nil:
		_ = json.MarshalWrite(w, value)
	case errors.Is(err, kv.ErrNotFound):
		w.WriteHeader(http.StatusNotFound)
	case errors.As(err, new(*kv.InvalidError)):
		w.WriteHeader(http.StatusBadRequest)
	default:
		log.Print(err)
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}
