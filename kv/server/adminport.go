package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/secure"
)

// The limits of the admin port (docs/reference/limits.md, "Ports"). maxAdminConns bounds
// the connections.
const (
	// maxHeaderBytes allows for the cookies of other web applications on the same host.
	maxHeaderBytes = 64 << 10
	// maxBodyBytes is enough for the addresses that "go tool pprof" sends for symbolization.
	maxBodyBytes = 1 << 20
	// maxProfiles bounds the requests for profiles that are served at a time, as each may take as long
	// as its client wants.
	maxProfiles = 8
)

// adminTimeouts are the timeouts for clients of the admin port.
type adminTimeouts struct {
	// header is the time to receive a request's header, and body the additional time for its body.
	header, body time.Duration
	// answer is the time from a request's header to the end of the response. A profile adds its own
	// duration.
	answer time.Duration
	// idle is how long a connection stays open without a request.
	idle time.Duration
}

var defaultAdminTimeouts = adminTimeouts{
	header: 5 * time.Second, body: 10 * time.Second, answer: time.Minute, idle: time.Minute,
}

// serveAdmin serves the pages of [Server.Admin] on l, and closes l before returning. It limits the
// number of connections, so that they cannot exhaust the node's file descriptors. It also
// disconnects slow clients. It blocks until Close is called, and then returns nil. If the listener
// fails first, serveAdmin returns that error. With the data pages, it refuses the listeners that Serve does.
func (s *Server) serveAdmin(l net.Listener) error {
	if s.opts.AdminAccess.showsData() {
		if err := s.svc.AdmitPort(consolePort, l, s.opts.TLS, s.opts.Insecure); err != nil {
			return fmt.Errorf("server: %w", err)
		}
	}
	loopback := !listen.Reachable(l)
	pages := s.adminPages(func(*http.Request) bool { return loopback })
	refused := func() { s.monitor.Refused(monitor.Admin) }
	l = s.opts.TLS.Listener(l, s.opts.AdminAccess.port(), refused)
	web := &http.Server{
		ReadHeaderTimeout: s.adminTimeouts.header, WriteTimeout: s.adminTimeouts.answer,
		IdleTimeout: s.adminTimeouts.idle, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: slog.NewLogLogger(s.opts.Logger.Handler(), slog.LevelWarn), Handler: s.adminRequests(pages),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, conn)
		}}
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		return l.Close()
	}
	s.adminServers = append(s.adminServers, web)
	s.mu.Unlock()
	err := web.Serve(&limitedListener{
		Listener: l,
		served:   listen.NewQuota(s.limits.admin),
		surplus:  listen.NewQuota(s.limits.admin),
		refused: func() {
			refused()
			s.monitor.PortFull(monitor.Admin)
		},
	})
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// adminRequests serves the pages of Admin to connections of a limitedListener.
func (s *Server) adminRequests(pages http.Handler) http.Handler {
	return s.svc.Budget.HTTP(1, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v := r.Context().Value(connKey{}).(*limitedConn)
		// Probes are served over the limit, too: a supervisor restarts a process that fails them.
		if v.overLimit {
			w.Header().Set("Connection", "close")
			if _, probe := monitor.Probes[r.URL.Path]; !probe {
				s.monitor.PortFull(monitor.Admin)
				reason := fmt.Sprintf(
					"this port is at its limit of %d connections, or your host has most of them: try again later; %s",
					s.limits.admin, s.limits.reason)
				s.refusePage(w, monitor.VerbOther, http.StatusServiceUnavailable, strings.TrimSuffix(reason, "; "))
				return
			}
		}
		if secured, ok := v.Conn.(*secure.Conn); ok {
			r.TLS = secured.State()
		}
		_, err := budget.Body(w, r, maxBodyBytes, 2, s.adminTimeouts.body)
		if errors.Is(err, kv.ErrBusy) {
			s.refusePage(w, monitor.VerbOther, http.StatusServiceUnavailable, err.Error())
			return
		}
		if err != nil {
			w.Header().Set("Connection", "close")
			reason := fmt.Sprintf("expected a request of at most %d bytes within %v: %v",
				maxBodyBytes, s.adminTimeouts.body, err)
			s.monitor.Request(monitor.Admin, monitor.VerbOther, rpc.CodeBadRequest)
			http.Error(w, reason, http.StatusBadRequest)
			return
		}
		pages.ServeHTTP(w, r)
	}))
}

// limitedListener is the listener of the admin port. Connections over the limit get an error
// response. Beyond twice the limit, they are closed at once.
type limitedListener struct {
	net.Listener
	served, surplus *listen.Quota
	// refused is called for each connection that is closed at once.
	refused func()
}

// Accept implements net.Listener.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if leave := l.served.Enter(conn); leave != nil {
			return &limitedConn{Conn: conn, leave: leave}, nil
		}
		if leave := l.surplus.Enter(conn); leave != nil {
			return &limitedConn{Conn: conn, leave: leave, overLimit: true}, nil
		}
		l.refused()
		_ = wire.Close(conn) // it was never served
	}
}

// limitedConn is a connection to the admin port.
type limitedConn struct {
	net.Conn
	leave     func()
	overLimit bool
}

// connKey is the context key of a request's connection. It crosses from net/http's ConnContext to a handler.
type connKey struct{}

// CloseWrite lets package http finish an answer before it closes the connection.
func (v *limitedConn) CloseWrite() error {
	if c, ok := v.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return nil
}

// Read implements net.Conn. A client that sends plain HTTP to a TLS port gets an error response.
func (v *limitedConn) Read(b []byte) (int, error) {
	n, err := v.Conn.Read(b)
	var refused *secure.HandshakeError
	if secured, ok := v.Conn.(*secure.Conn); ok && errors.As(err, &refused) && refused.Plain() {
		_, _ = io.WriteString(secured.NetConn(), "HTTP/1.0 400 Bad Request\r\n\r\nthis port accepts only HTTPS\n")
	}
	return n, err
}

// Close implements net.Conn.
func (v *limitedConn) Close() error {
	defer v.leave()
	return wire.Close(v.Conn)
}
