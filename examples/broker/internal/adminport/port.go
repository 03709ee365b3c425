package adminport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/secure"
)

const (
	// maxConns bounds the port's connections, and maxHostConns those of one host. Further ones are
	// closed at once.
	maxConns, maxHostConns = 512, 64
	maxHeaderBytes         = 64 << 10
	maxBodyBytes           = 1 << 20
)

// Frontend returns the port at an address. It must follow a server.Frontend without an admin port.
// If identify is not nil, only the health checks answer a request that it refuses.
// collect is called for each scrape, one at a time, possibly before the host is open.
func Frontend(
	address string, identify func(*http.Request) (user string, err error),
	collect func(context.Context, *Metrics), log *slog.Logger,
) kv.Frontend {
	return kv.Frontend{
		Endpoints: []kv.Endpoint{{Name: "admin", Address: address}},
		Start: func(h *kv.Host) (kv.FrontendServer, error) {
			p := newPort(server.Of(h).Admin(), collect, log)
			p.identity = h.Options().Node.TLS
			p.clients = secure.ForAnybodyKnown // Without accounts, a certificate identifies the viewer.
			if identify != nil {
				p.clients = secure.ForAnybody
				p.web.Handler = requirePassword(p.web.Handler, identify)
			}
			return p, nil
		},
	}
}

// port is a running Frontend.
type port struct {
	// identity is the node's. The port uses TLS unless it is nil.
	identity *secure.Identity
	clients  secure.Port
	web      *http.Server
	pages    http.Handler
	collect  func(context.Context, *Metrics)
	// collecting is a lock that is held while collect runs.
	collecting chan struct{}

	mu sync.Mutex
	// conns and byHost count the open connections. idle is signaled when there are none.
	conns  int
	byHost map[string]int
	idle   *sync.Cond
}

func newPort(pages http.Handler, collect func(context.Context, *Metrics), log *slog.Logger) *port {
	p := &port{pages: pages, collect: collect, collecting: make(chan struct{}, 1), byHost: map[string]int{}}
	p.idle = sync.NewCond(&p.mu)
	mux := http.NewServeMux()
	mux.Handle("/", pages)
	mux.HandleFunc("GET /metrics", p.metrics)
	p.web = &http.Server{
		Handler: http.MaxBytesHandler(withTLSState(mux), maxBodyBytes), MaxHeaderBytes: maxHeaderBytes,
		ConnState: p.count, ConnContext: withConn,
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 15 * time.Second,
		WriteTimeout: time.Minute, IdleTimeout: time.Minute,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	return p
}

// count enforces the limits on connections.
func (p *port) count(conn net.Conn, state http.ConnState) {
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	p.mu.Lock()
	defer p.mu.Unlock()
	switch state {
	case http.StateNew:
		p.conns++
		if p.byHost[host]++; p.conns > maxConns || p.byHost[host] > maxHostConns {
			conn.Close()
		}
	case http.StateClosed, http.StateHijacked:
		if p.byHost[host]--; p.byHost[host] == 0 {
			delete(p.byHost, host)
		}
		if p.conns--; p.conns == 0 {
			p.idle.Broadcast()
		}
	}
}

// metrics serves LedgerKV's metrics followed by the program's.
func (p *port) metrics(w http.ResponseWriter, r *http.Request) {
	// Metrics can be appended only to the uncompressed text format.
	plain := r.Clone(r.Context())
	plain.Header.Del("Accept")
	plain.Header.Del("Accept-Encoding")
	first := &statusWriter{ResponseWriter: w, status: http.StatusOK}
	p.pages.ServeHTTP(first, plain)
	if first.status != http.StatusOK {
		return // The caller was refused, and the program's metrics name topics and groups.
	}
	var own Metrics
	select {
	case p.collecting <- struct{}{}:
	case <-r.Context().Done():
		return
	}
	func() {
		defer func() { <-p.collecting }()
		p.collect(r.Context(), &own)
	}()
	_, _ = w.Write(own.text) // fails only if the client is gone
}

// statusWriter records the status of a response.
type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (p *port) Serve(_ string, l net.Listener) error {
	l = p.identity.Listener(l, p.clients, nil)
	if err := p.web.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (p *port) Update() error { return nil }

// Shutdown does nothing, so that probes are answered while the host closes.
func (p *port) Shutdown(context.Context) error { return nil }

func (p *port) Close() error {
	err := p.web.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.conns > 0 {
		p.idle.Wait()
	}
	return err
}
