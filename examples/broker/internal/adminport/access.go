package adminport

import (
	"context"
	"net"
	"net/http"
	"slices"

	"github.com/ledgerkv/ledgerkv/secure"
)

// HealthChecks are the paths that need no account, because probes have none.
var HealthChecks = []string{"/healthz", "/livez", "/readyz"}

// requirePassword guards every other path, including those that LedgerKV adds later. It makes a browser ask for a
// user and a password.
func requirePassword(pages http.Handler, identify func(*http.Request) (string, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := identify(r); err != nil && !slices.Contains(HealthChecks, r.URL.EscapedPath()) {
			w.Header().Set("WWW-Authenticate", `Basic realm="broker", charset="UTF-8"`)
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		pages.ServeHTTP(w, r)
	})
}

type connKey struct{}

func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// withTLSState lets the pages see a client's certificate. Package http sets Request.TLS only for a *tls.Conn.
func withTLSState(pages http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, ok := r.Context().Value(connKey{}).(*secure.Conn); ok {
			r.TLS = conn.State()
		}
		pages.ServeHTTP(w, r)
	})
}
