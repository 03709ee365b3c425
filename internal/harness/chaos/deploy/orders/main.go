// Orders is the service of the deployment drill. All its replicas have the same options, apart from the zone and
// the schema. It uses only the public API, so that it can be built with another release.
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
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

const (
	requestTimeout  = 20 * time.Second
	shutdownTimeout = 2 * time.Second
	// refusedStatus is the exit status after errRefused.
	refusedStatus = 3
)

func main() {
	log.SetFlags(log.Ltime | log.Lmicroseconds)
	err := run()
	if errors.Is(err, errRefused) {
		log.Print(err)
		os.Exit(refusedStatus)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	bootstrapWait, err := time.ParseDuration(cmp.Or(os.Getenv("ORDERS_BOOTSTRAP_WAIT"), "0s"))
	if err != nil {
		return err
	}
	store, err := kv.Open(kv.Options{
		Dir:    "data",
		Listen: ":7412",
		Seeds:  []string{"orders.internal:7412"},
		Voters: 3,
		Secret: os.Getenv("ORDERS_SECRET"),
		Zone:   os.Getenv("ZONE"),

		BootstrapWait: bootstrapWait,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()

	parcels, err := declareParcels(store, os.Getenv("ORDERS_SCHEMA"))
	if err != nil {
		return err
	}
	if err := parcels.prepare(ctx); err != nil {
		return err
	}

	failed := make(chan error, 3)
	j := &jobs{store: store, running: map[string]int{}}
	var background sync.WaitGroup
	defer background.Wait()
	defer stop()
	for _, task := range []func(context.Context) error{j.work, j.tick} {
		background.Go(func() {
			err := task(ctx)
			if ctx.Err() == nil {
				failed <- errors.Join(errors.New("the workers or the periodic job have stopped"), err)
			}
		})
	}

	s := service{store}
	mux := http.NewServeMux()
	mux.Handle("GET /readyz", store.Host().Handler())
	mux.Handle("GET /healthz", store.Host().Handler())
	mux.Handle("GET /status", handler(s.status))
	mux.Handle("PUT /orders/{id}", handler(s.place))
	mux.Handle("GET /orders", handler(s.list))
	mux.Handle("PUT /parcels/{id}", handler(parcels.update))
	mux.Handle("GET /parcels", handler(s.storedParcels))
	mux.Handle("GET /parcels/verify", handler(parcels.verify))
	mux.Handle("GET /parcels/catalog", handler(s.catalog))
	mux.Handle("PUT /jobs/{id}", handler(j.enqueue))
	mux.Handle("PUT /jobs/{id}/released", handler(j.release))
	mux.Handle("GET /jobs/running", handler(j.listRunning))
	mux.Handle("GET /jobs/finished", handler(j.listFinished))
	mux.Handle("GET /jobs/instances", handler(j.instances))
	server := &http.Server{Addr: ":8080", Handler: mux}
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	limited, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if err := server.Shutdown(limited); err != nil {
		log.Print("closing with open connections: ", err)
	}
	return nil
}

// handler serves a function's result as JSON.
type handler func(context.Context, *http.Request) (any, error)

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	result, err := h(ctx, r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_ = json.NewEncoder(w).Encode(result) // The caller notices a broken connection.
}

type service struct{ store *kv.Store }

// status returns this replica's view of the store's members.
func (s service) status(context.Context, *http.Request) (any, error) {
	group := s.store.Group()
	members := group.Members().Configuration
	var voters []kv.NodeID
	for _, m := range members.Members {
		if members.IsVoter(m.ID) {
			voters = append(voters, m.ID)
		}
	}
	return map[string]any{"node": s.store.Host().Node().ID(), "leader": group.Role().Leader, "voters": voters}, nil
}

// place stores an order, and counts it in a key for which all replicas contend.
func (s service) place(ctx context.Context, r *http.Request) (any, error) {
	return nil, kv.Update(ctx, s.store, func(tx *kv.Tx) error {
		count, err := readCount(tx)
		if err != nil {
			return err
		}
		tx.Put([]byte("count"), []byte(strconv.Itoa(count+1)))
		tx.Put([]byte("order/"+r.PathValue("id")), []byte(r.PathValue("id")))
		return nil
	})
}

// list returns the IDs of all orders and their count, at one revision.
func (s service) list(ctx context.Context, _ *http.Request) (any, error) {
	var ids []string
	var count int
	err := kv.Read(ctx, s.store, func(tx *kv.Tx) (err error) {
		ids = nil
		for item, err := range tx.Range(kv.RangeOptions{Prefix: []byte("order/")}) {
			if err != nil {
				return err
			}
			ids = append(ids, string(item.Value))
		}
		count, err = readCount(tx)
		return err
	})
	return map[string]any{"ids": ids, "count": count}, err
}

func readCount(tx *kv.Tx) (int, error) {
	item, err := tx.Get([]byte("count"))
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(item.Value))
}
