// Command tenants is an order service with a store for each tenant. Each store is on three of the nodes, and every
// node serves every tenant. docs/guides/tenants.md explains it, and shows how to run it.
//
// With TENANTS_RESTARTS_IN_PLACE=true, a restart copies no stores. Set it if the nodes keep their disks.
//
// TENANTS_ENGINE=pebble keeps the keys on disk. TENANTS_ARCHIVE_KEY, 32 bytes in base64, encrypts the archive.
//
// TENANTS_ADMIN is the address of a private port for /metrics, which needs $LEDGERKV_METRICS_TOKEN.
package main

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// prefix begins the name of each tenant's store, so that no request can name another kind of store.
	prefix = "tenant-"
	// quotaBytes limits each tenant's orders, with their indexes.
	quotaBytes = 256 << 20
)

type Order struct {
	Item      string
	Confirmed bool
}

// service is one node.
type service struct {
	host   *kv.Host
	orders *table.Table[string, Order]
	placed *stream.Typed[string] // the IDs of the orders to confirm
}

func newService(host *kv.Host) *service {
	return &service{host: host, orders: table.New[string, Order]("orders"), placed: stream.New[string]("placed")}
}

// store returns the store of a request's tenant, wherever that is. It does not block.
func (s *service) store(r *http.Request) kv.DB { return s.host.DB(prefix + r.PathValue("tenant")) }

// withStore runs a request on its tenant's store. A handle stays with the store that it has reached first. If that one
// is replaced during the request, the request starts again on the new one, unless it may have taken effect.
func (s *service) withStore(r *http.Request, request func(kv.DB) error) error {
	err := request(s.store(r))
	if errors.Is(err, kv.ErrNoGroup) && !errors.Is(err, kv.ErrUncertain) {
		return request(s.store(r))
	}
	return err
}

// work sets up a tenant's store, and confirms its orders while this node holds it.
func (s *service) work(ctx context.Context, name string, db kv.DB) error {
	if !strings.HasPrefix(name, prefix) {
		return nil
	}
	if err := s.ensureQuota(ctx, name); err != nil {
		return err
	}
	if err := table.Prepare(ctx, db, s.orders); err != nil {
		return err
	}
	if err := db.Stream("placed").SetRetention(ctx, kv.Retention{RemoveConsumed: true}); err != nil {
		return err
	}
	opts := stream.WorkOptions{TTL: time.Minute} // A worker that is awake then writes less.
	return s.placed.Work(ctx, db, "confirmations", opts, s.confirm)
}

// ensureQuota limits a store that this node holds, unless it has a quota already.
func (s *service) ensureQuota(ctx context.Context, name string) error {
	store := s.host.Store(name)
	if store == nil {
		return errors.New("the store has left this node")
	}
	state, err := store.Access(ctx)
	if err != nil || len(state.Quotas()) > 0 {
		return err
	}
	// A quota on the whole store would also stop the workers, which write keys of their own.
	quota := access.Quota{Prefix: []byte("orders/"), MaxBytes: quotaBytes}
	_, err = store.ChangeAccess(ctx, state.Version, access.SetQuota(quota))
	return err
}

func (s *service) confirm(ctx context.Context, job stream.Job[string]) error {
	return job.Commit(ctx, func(tx *kv.Tx) error {
		order, err := s.orders.Get(tx, job.Value)
		if err != nil {
			return err
		}
		order.Confirmed = true
		s.orders.Put(tx, job.Value, order)
		return nil
	})
}

func (s *service) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /tenants/{tenant}", func(w http.ResponseWriter, r *http.Request) {
		_, err := s.host.CreateGroup(r.Context(), kv.NewGroup{Name: prefix + r.PathValue("tenant"), Replicas: 3})
		respond(w, "created", err)
	})
	mux.HandleFunc("DELETE /tenants/{tenant}", func(w http.ResponseWriter, r *http.Request) {
		respond(w, "deleted", s.host.DropGroup(r.Context(), prefix+r.PathValue("tenant")))
	})
	mux.HandleFunc("POST /tenants/{tenant}/restore", func(w http.ResponseWriter, r *http.Request) {
		_, err := s.host.RestoreGroup(r.Context(), kv.GroupRestore{Name: prefix + r.PathValue("tenant")})
		respond(w, "restored", err)
	})
	mux.HandleFunc("PUT /tenants/{tenant}/orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		err := kv.Update(r.Context(), s.store(r), func(tx *kv.Tx) error {
			s.placed.Append(tx, r.PathValue("id"))
			return s.orders.Create(tx, r.PathValue("id"), Order{Item: r.FormValue("item")})
		})
		respond(w, "placed", err)
	})
	mux.HandleFunc("GET /tenants/{tenant}/orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		var order Order
		err := s.withStore(r, func(db kv.DB) (err error) {
			order, err = s.orders.On(db).Get(r.Context(), r.PathValue("id"))
			return err
		})
		respond(w, order, err)
	})
	probes := s.host.Handler()
	for _, path := range []string{"/readyz", "/livez", "/healthz"} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) { probes.ServeHTTP(statusOnly{w}, r) })
	}
	return http.TimeoutHandler(mux, 30*time.Second, "timeout; repeat the request\n")
}

// statusOnly drops the text of a health check, which can name tenants.
type statusOnly struct{ http.ResponseWriter }

func (statusOnly) Write(text []byte) (int, error) { return len(text), nil }

func respond(w http.ResponseWriter, result any, err error) {
	switch {
	case err == nil:
		_ = json.NewEncoder(w).Encode(result)
	case errors.Is(err, kv.ErrUncertain): // It can wrap the errors below, whose answers say that nothing was done.
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case errors.Is(err, kv.ErrNoGroup), errors.Is(err, kv.ErrNotFound):
		http.Error(w, err.Error(), http.StatusNotFound)
	case errors.Is(err, kv.ErrGroupExists), errors.Is(err, table.ErrExists):
		http.Error(w, err.Error(), http.StatusConflict)
	case errors.Is(err, kv.ErrQuota):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	case errors.As(err, new(*kv.InvalidError)):
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

func archiveOptions() (kv.ArchiveOptions, error) {
	dir := os.Getenv("TENANTS_ARCHIVE")
	if dir == "" {
		return kv.ArchiveOptions{}, errors.New("set TENANTS_ARCHIVE to a directory that all nodes share")
	}
	opts := kv.ArchiveOptions{Storage: archive.Dir(dir), Keep: 7 * 24 * time.Hour, RestoreIfEmpty: true}
	encoded := os.Getenv("TENANTS_ARCHIVE_KEY")
	if encoded == "" {
		return opts, nil
	}
	key, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(key) != 32 {
		return opts, errors.New("expected 32 bytes in base64 in TENANTS_ARCHIVE_KEY: run openssl rand -base64 32")
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return opts, err
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return opts, err
	}
	opts.KeyID = fmt.Sprintf("%.8x", sha256.Sum256(key))
	opts.Encrypt = func(plain []byte) ([]byte, error) { return gcm.Seal(nil, nil, plain, nil), nil }
	opts.Decrypt = func(stored []byte) ([]byte, error) { return gcm.Open(nil, nil, stored, nil) }
	return opts, nil
}

func open(ctx context.Context) (*kv.Host, error) {
	backups, err := archiveOptions()
	if err != nil {
		return nil, err
	}
	port := server.PortOptions{Client: cmp.Or(os.Getenv("TENANTS_CLIENT"), ":7411"), Admin: os.Getenv("TENANTS_ADMIN")}
	return kv.OpenHost(ctx, kv.HostOptions{
		Node: node.Options{
			Dir:             cmp.Or(os.Getenv("TENANTS_DIR"), "data"),
			Listen:          cmp.Or(os.Getenv("TENANTS_LISTEN"), ":7412"),
			Seeds:           strings.Split(os.Getenv("TENANTS_SEEDS"), ","),
			Voters:          3,
			RestartsInPlace: os.Getenv("TENANTS_RESTARTS_IN_PLACE") == "true",
		},
		Secret:    os.Getenv("TENANTS_SECRET"),
		Groups:    []kv.GroupOptions{kv.StoreGroup(1, "kv")}, // on all nodes, for data that tenants share
		Frontends: []kv.Frontend{server.Frontend(port)},      // Host.DB calls this port on other nodes.
		Engine:    kv.EngineKind(os.Getenv("TENANTS_ENGINE")),
		Archive:   backups,
	})
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err) // Not in run, because log.Fatal would skip host.Close.
	}
}

func run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	host, err := open(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, host.Close()) }() // also ends EachStore

	s := newService(host)
	address := cmp.Or(os.Getenv("TENANTS_HTTP"), ":8080")
	web := &http.Server{Addr: address, Handler: s.routes(), ReadHeaderTimeout: 10 * time.Second}
	ended := make(chan error, 2)
	go func() { ended <- web.ListenAndServe() }()
	go func() { ended <- host.EachStore(context.Background(), s.work) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return web.Shutdown(context.Background()) // The handlers have a timeout.
	}
}
