package etcd

import (
	"context"
	"crypto/tls"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

// adminRoutes has the status that each route of the admin port gives a stranger, if the node has TLS.
var adminRoutes = map[string]int{
	"GET /healthz": 200, "GET /livez": 200, "GET /readyz": 200,
	"GET /{$}": 401, "GET /cluster": 401, "GET /status": 401, "GET /metrics": 401, "/debug/pprof/": 401,
	"/console/": 403, "POST /console/signin": 401, "POST /console/signout": 303,
}

// etcdRoutes has the same for the etcd port of a cluster with users and without TLS.
var etcdRoutes = map[string]int{
	"GET /health": 200, "GET /livez": 200, "GET /readyz": 200, "GET /version": 200,
	"GET /metrics": 401, "/v3/": 404, "/v3beta/": 404,
}

// gatewayRoutes are the paths under /v3/, and grpcMethods the methods of each service. The matrix
// in matrix_test.go has the rights that they need once a caller is connected.
var (
	gatewayRoutes = strings.Fields(`
		auth/authenticate auth/disable auth/enable auth/status
		auth/role/add auth/role/delete auth/role/get auth/role/grant auth/role/list auth/role/revoke
		auth/user/add auth/user/changepw auth/user/delete auth/user/get auth/user/grant auth/user/list auth/user/revoke
		cluster/member/add cluster/member/list cluster/member/promote cluster/member/remove cluster/member/update
		election/campaign election/leader election/observe election/proclaim election/resign lock/lock lock/unlock
		kv/compaction kv/deleterange kv/put kv/range kv/txn watch kv/lease/leases kv/lease/revoke kv/lease/timetolive
		lease/grant lease/keepalive lease/leases lease/revoke lease/timetolive
		maintenance/alarm maintenance/defragment maintenance/downgrade maintenance/hash maintenance/hashkv
		maintenance/snapshot maintenance/status maintenance/transfer-leadership`)
	grpcMethods = map[string]string{
		"etcdserverpb.Auth": "AuthDisable AuthEnable AuthStatus Authenticate RoleAdd RoleDelete RoleGet " +
			"RoleGrantPermission RoleList RoleRevokePermission UserAdd UserChangePassword UserDelete UserGet " +
			"UserGrantRole UserList UserRevokeRole",
		"etcdserverpb.Cluster":     "MemberAdd MemberList MemberPromote MemberRemove MemberUpdate",
		"etcdserverpb.KV":          "Compact DeleteRange Put Range RangeStream Txn",
		"etcdserverpb.Lease":       "LeaseGrant LeaseKeepAlive LeaseLeases LeaseRevoke LeaseTimeToLive",
		"etcdserverpb.Maintenance": "Alarm Defragment Downgrade Hash HashKV MoveLeader Snapshot Status",
		"etcdserverpb.Watch":       "Watch",
		"grpc.health.v1.Health":    "Check List Watch",
		"v3electionpb.Election":    "Campaign Leader Observe Proclaim Resign",
		"v3lockpb.Lock":            "Lock Unlock",
	}
)

const (
	routesSecret = "Zk3vQ8mN1xTr7LpB0aYd5HsWc9EuJ2gRiO6fVtXn4Kq="
	tenantStore  = "tenant-acme"
)

// TestAStrangerFindsOnlyTheHealthChecks tries every port and route of nodes with default settings.
// It reads the routes from the product's own muxes, so a new one fails it until it is listed above.
func TestAStrangerFindsOnlyTheHealthChecks(t *testing.T) {
	t.Parallel()
	host, ports := openWithDefaults(t, routesSecret)
	requireAllListed(t, host)
	t.Run("an embedded host with a secret", func(t *testing.T) { requireClosed(t, ports) })
	t.Run("the server with a secret", func(t *testing.T) { requireClosed(t, startWithSecret(t)) })
	t.Run("an embedded host with users", func(t *testing.T) {
		host, ports := openWithDefaults(t, "")
		_, err := host.Store("kv").ChangeAccess(t.Context(), 0,
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}))
		require.NoError(t, err)
		requireStatuses(t, "http://"+ports["admin"], adminRoutes)
		requireStatuses(t, "http://"+ports["etcd"], etcdRoutes)
		for _, path := range gatewayRoutes {
			if path == "watch" { // The stream stays open; matrix_test.go has its refusals.
				continue
			}
			code, body := send(t, stranger, "POST", "http://"+ports["etcd"]+"/v3/"+path)
			// Clients call these two before they log in. With users, neither changes anything.
			assert.Equal(t, path == "auth/status" || path == "auth/enable", code == http.StatusOK, "%s: %s", path, body)
			assert.NotZero(t, code, "%s: %s", path, body)
		}
	})
}

// stranger has no credentials, like curl -k.
var stranger = &http.Client{
	Transport:     &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	Timeout:       30 * time.Second,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// openWithDefaults returns a host that has all ports, and their addresses by name.
func openWithDefaults(t *testing.T, secret string) (*kv.Host, map[string]string) {
	ports := map[string]string{"peer": testproc.Address(t)}
	host, err := kv.OpenHost(t.Context(), kv.HostOptions{
		Node:   node.Options{Dir: t.TempDir(), Listen: ports["peer"], Logger: slog.New(slog.DiscardHandler)},
		Secret: secret, Groups: []kv.GroupOptions{kv.StoreGroup(1, "kv"), kv.StoreGroup(2, tenantStore)},
		Frontends: []kv.Frontend{
			server.Frontend(server.PortOptions{Client: "127.0.0.1:0", Admin: "127.0.0.1:0"}),
			Frontend(PortOptions{Address: "127.0.0.1:0"}),
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close()) })
	require.Eventually(t, func() bool { return host.Ready() == nil }, time.Minute, 10*time.Millisecond)
	for _, f := range host.Options().Frontends {
		for _, e := range f.Endpoints {
			ports[e.Name] = host.Addr(e.Name)
		}
	}
	return host, ports
}

// startWithSecret runs ledgerkv server until it is ready, and returns the addresses of its ports.
func startWithSecret(t *testing.T) map[string]string {
	binary, err := testproc.LedgerKV.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	command := exec.Command(binary, "server", "--dir", t.TempDir(), "--groups", "1:kv:kv,2:"+tenantStore+":kv")
	command.Env = append(os.Environ(), "LEDGERKV_SECRET="+routesSecret)
	ports := map[string]string{}
	for _, name := range []string{"peer", "client", "etcd", "admin"} {
		ports[name] = testproc.Address(t)
		command.Args = append(command.Args, "--"+name, ports[name])
	}
	process := testproc.Start(t, command)
	ready := func() bool {
		code, _ := send(t, stranger, "GET", "https://"+ports["admin"]+"/readyz")
		return code == http.StatusOK
	}
	if !assert.Eventually(t, ready, time.Minute, 50*time.Millisecond) {
		t.Fatal(process.Output())
	}
	return ports
}

func requireAllListed(t *testing.T, host *kv.Host) {
	admin := server.Of(host).Admin().(*http.ServeMux)
	require.ElementsMatch(t, slices.Collect(maps.Keys(adminRoutes)), patternsOf(admin))

	port := host.Servers()[1].(*frontend).server.Load()
	api, err := port.gateway()
	require.NoError(t, err)
	require.ElementsMatch(t, slices.Collect(maps.Keys(etcdRoutes)), patternsOf(port.routes(api)))
	var paths []string
	for method, handlers := range reflect.ValueOf(api).Elem().FieldByName("handlers").Seq2() {
		require.Equal(t, "POST", method.String(), "siteProblem relies on it")
		for _, h := range handlers.Seq2() {
			pattern := (*runtime.Pattern)(h.FieldByName("pat").Addr().UnsafePointer())
			paths = append(paths, strings.TrimPrefix(pattern.String(), "/v3/"))
		}
	}
	require.ElementsMatch(t, gatewayRoutes, paths)

	served := map[string]string{}
	for service, info := range port.grpc.GetServiceInfo() {
		var names []string
		for _, m := range info.Methods {
			names = append(names, m.Name)
		}
		slices.Sort(names)
		served[service] = strings.Join(names, " ")
	}
	require.Equal(t, grpcMethods, served)
}

// patternsOf returns a mux's patterns, for which net/http has no method.
func patternsOf(mux *http.ServeMux) (patterns []string) {
	var walk func(v reflect.Value)
	walk = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			walk(v.Elem())
		case reflect.Slice, reflect.Map:
			for _, element := range v.Seq2() {
				walk(element)
			}
		case reflect.Struct:
			if v.Type().Name() == "pattern" {
				patterns = append(patterns, v.FieldByName("str").String())
				return
			}
			for i := range v.NumField() {
				walk(v.Field(i))
			}
		}
	}
	walk(reflect.ValueOf(mux).Elem().FieldByName("tree"))
	return patterns
}

// requestFor returns a method and a path that match a pattern.
func requestFor(pattern string) (method, path string) {
	method, path, found := strings.Cut(strings.TrimSuffix(pattern, "{$}"), " ")
	if !found {
		return "GET", pattern
	}
	return method, path
}

func requireStatuses(t *testing.T, url string, routes map[string]int) {
	for pattern, want := range routes {
		method, path := requestFor(pattern)
		code, body := send(t, stranger, method, url+path+"?verbose")
		require.Equal(t, want, code, "%s: %s", pattern, body)
		require.NotContains(t, body, tenantStore, pattern)
	}
}

// requireClosed tries the ports of a node with a secret, with TLS and without.
func requireClosed(t *testing.T, ports map[string]string) {
	require.ElementsMatch(t, []string{"peer", "client", "etcd", "admin"}, slices.Collect(maps.Keys(ports)))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	noCertificate := &tls.Config{InsecureSkipVerify: true}

	member, err := client.Open(client.Options{Endpoints: []string{ports["client"]}, Secret: routesSecret})
	require.NoError(t, err)
	defer member.Close()
	_, err = member.DB(tenantStore).Put(ctx, []byte("a"), nil)
	require.NoError(t, err, "the secret opens the node")

	// These ports end a connection before it can carry a request.
	for _, name := range []string{"peer", "client", "etcd"} {
		conn, err := (&tls.Dialer{Config: noCertificate}).DialContext(ctx, "tcp", ports[name])
		require.NoError(t, err, name)
		require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		_, err = conn.Read(make([]byte, 1))
		require.ErrorContains(t, err, "certificate required", name)
		_ = conn.Close() // The node has closed it.
	}
	_, err = rpc.Dial(ctx, ports["client"], rpc.ConnOptions{})
	require.ErrorContains(t, err, "only TLS")

	requireStatuses(t, "https://"+ports["admin"], adminRoutes)
	for pattern := range adminRoutes {
		method, path := requestFor(pattern)
		code, body := send(t, stranger, method, "http://"+ports["admin"]+path)
		require.Contains(t, []int{0, http.StatusBadRequest}, code, "%s: %s", pattern, body)
	}

	patterns := slices.Collect(maps.Keys(etcdRoutes))
	for _, path := range gatewayRoutes {
		patterns = append(patterns, "POST /v3/"+path)
	}
	var requests sync.WaitGroup // The port takes its time to close a refused connection.
	for _, pattern := range patterns {
		requests.Go(func() {
			for _, scheme := range []string{"http://", "https://"} {
				method, path := requestFor(pattern)
				code, body := send(t, stranger, method, scheme+ports["etcd"]+path)
				assert.Zero(t, code, "%s: %s", pattern, body)
			}
		})
	}
	requests.Wait()
	for _, transport := range []credentials.TransportCredentials{insecure.NewCredentials(), credentials.NewTLS(noCertificate)} {
		conn, err := grpc.NewClient("passthrough:///"+ports["etcd"], grpc.WithTransportCredentials(transport))
		require.NoError(t, err)
		defer conn.Close()
		for service, methods := range grpcMethods {
			for method := range strings.FieldsSeq(methods) {
				err := conn.Invoke(ctx, "/"+service+"/"+method, &emptypb.Empty{}, &emptypb.Empty{})
				require.Equal(t, codes.Unavailable, status.Code(err), "%s: %v", method, err)
			}
		}
	}
}
