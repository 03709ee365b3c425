package etcd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/api/v3/version"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/kv"
)

// gateway serves the same methods as JSON over HTTP/1, under /v3/.
func (s *Server) gateway() (*runtime.ServeMux, error) {
	marshaler := &runtime.HTTPBodyMarshaler{Marshaler: &runtime.JSONPb{
		MarshalOptions:   protojson.MarshalOptions{UseProtoNames: true},
		UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
	}}
	api := runtime.NewServeMux(runtime.WithIncomingHeaderMatcher(passedHeader),
		runtime.WithMarshalerOption(runtime.MIMEWildcard, marshaler))
	err := errors.Join(
		gw.RegisterKVHandlerClient(s.ctx, api, pb.NewKVClient(s.methods)),
		gw.RegisterWatchHandlerClient(s.ctx, api, pb.NewWatchClient(s.methods)),
		gw.RegisterLeaseHandlerClient(s.ctx, api, pb.NewLeaseClient(s.methods)),
		gw.RegisterClusterHandlerClient(s.ctx, api, pb.NewClusterClient(s.methods)),
		gw.RegisterMaintenanceHandlerClient(s.ctx, api, pb.NewMaintenanceClient(s.methods)),
		gw.RegisterAuthHandlerClient(s.ctx, api, pb.NewAuthClient(s.methods)),
		forwardQueues(api, s.methods))
	if err != nil {
		return nil, fmt.Errorf("etcd: making the JSON gateway: %w", err)
	}
	return api, nil
}

// routes returns the port's HTTP routes: the gateway, the health checks, /version and /metrics.
func (s *Server) routes(api http.Handler) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("/v3/", s.svc.Budget.HTTP(jsonCopies, s.boundedBodies(api)))
	mux.HandleFunc("/v3beta/", func(w http.ResponseWriter, r *http.Request) { // for older clients
		r.URL.Path = "/v3" + strings.TrimPrefix(r.URL.Path, "/v3beta")
		mux.ServeHTTP(w, r)
	})
	// Clients such as Patroni read it to learn where to log in. It is the same on every node.
	mux.HandleFunc("GET /version", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, map[string]string{
			"etcdserver":  version.Version,
			"etcdcluster": version.Cluster(version.Version) + ".0",
			"storage":     "3.6.0",
		})
	})
	s.serveHealth(mux)
	s.serveMetrics(mux)
	return mux
}

// acceptOptions answers OPTIONS, the default method of HAProxy's checks. Like etcd, it answers 200
// for every path, whatever the node's health.
func acceptOptions(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusOK)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// passedHeader selects the headers that become metadata, besides Authorization. Methods see no others.
func passedHeader(header string) (key string, passed bool) {
	key, passed = strings.CutPrefix(strings.ToLower(header), "grpc-metadata-")
	switch key {
	case rpctypes.MetadataRequireLeaderKey, rpctypes.TokenFieldNameGRPC, "traceparent":
		return key, passed
	}
	return key, false
}

// jsonCopies is the memory that converting a request or a response takes, as a multiple of its size.
const jsonCopies = 5

// boundedBodies reserves the memory of requests, and limits their size and the time to send one that
// is not a stream.
func (s *Server) boundedBodies(api http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		hold := budget.From(r.Context())
		if r.ContentLength < 0 && (r.URL.Path == "/v3/watch" || r.URL.Path == "/v3/lease/keepalive") {
			r.Body = keptBody{http.MaxBytesReader(w, r.Body, s.opts.Limits.bodyBytes()), hold}
			_ = http.NewResponseController(w).EnableFullDuplex() // doesn't fail for HTTP/1
			api.ServeHTTP(w, r)
			return
		}
		body, err := budget.Body(w, r, s.opts.Limits.bodyBytes(), jsonCopies, transferTimeout)
		if err == nil {
			err = reserveDecoded(r.Context(), hold, body)
		}
		if _, large := errors.AsType[*http.MaxBytesError](err); large {
			err = rpctypes.ErrRequestTooLarge
		}
		if err == nil {
			api.ServeHTTP(w, r)
			return
		}
		code, httpCode := codes.InvalidArgument, http.StatusBadRequest
		if errors.Is(err, kv.ErrBusy) {
			code, httpCode = codes.ResourceExhausted, http.StatusTooManyRequests
			err = rpctypes.ErrTooManyRequests
			s.refused()
		}
		writeJSON(w, httpCode, map[string]any{"code": code, "message": err.Error()})
	}
}

// reserveDecoded reserves memory for the decoded objects and lists of a body.
func reserveDecoded(ctx context.Context, hold *budget.Hold, body []byte) error {
	objects, commas := bytes.Count(body, []byte("{")), bytes.Count(body, []byte(","))
	if objects > 2*maxElements { // an operation has two
		return rpctypes.ErrTooManyOps
	}
	return hold.Reserve(ctx, jsonCopies*len(body)+objects*txnElementBytes/2+commas*32, budget.Overhead+len(body))
}

// keptBody is the body of a stream. The bytes read count in the memory budget until the stream ends.
type keptBody struct {
	io.ReadCloser
	hold *budget.Hold
}

// Read implements io.Reader.
func (b keptBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if refused := b.hold.KeepMore(jsonCopies * n); refused != nil {
		return 0, refused
	}
	return n, err
}

// withIdentity adds the identity of a connection's client to the context of its requests.
func withIdentity(ctx context.Context, conn net.Conn) context.Context {
	if begun, ok := conn.(*peekedConn); ok {
		return peer.NewContext(context.WithValue(ctx, connKey{}, begun.Conn), &peer.Peer{AuthInfo: begun.identity})
	}
	return ctx
}

func writeJSON(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client is gone
}
