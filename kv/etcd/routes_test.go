package etcd

import (
	"context"
	"crypto/tls"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gateway "github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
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

// lastVerb is the highest verb of the client port. All verbs need a user.
const lastVerb = rpc.VerbCopyGroup

const (
	routesSecret = "Zk3vQ8mN1xTr7LpB0aYd5HsWc9EuJ2gRiO6fVtXn4Kq="
	tenantStore  = "tenant-acme"
)

// TestAStrangerFindsOnlyTheHealthChecks tries every port and route of the server, an embedded host and the broker,
// with default settings. It asks the kernel for their ports and the product for its routes, so a new one fails it
// until it is listed. It is not parallel, because it lists the ports of its own process.
func TestAStrangerFindsOnlyTheHealthChecks(t *testing.T) {
	t.Run("an embedded host with a secret", func(t *testing.T) {
		host, ports := openWithDefaults(t, routesSecret)
		requireAllListed(t, host)
		requireClosed(t, ports)
	})
	t.Run("an embedded host with users", func(t *testing.T) {
		_, ports := openWithDefaults(t, "")
		requireClosedByAUser(t, ports)
	})

	program, err := testproc.LedgerKV.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	t.Run("the server with a secret", func(t *testing.T) { requireClosed(t, runWithDefaults(t, program, routesSecret)) })
	t.Run("the server with users", func(t *testing.T) { requireClosedByAUser(t, runWithDefaults(t, program, "")) })

	broker, err := testproc.Broker.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	t.Run("the broker without settings", func(t *testing.T) { requireAllCodesListed(t, broker) })
	t.Run("the broker with accounts", func(t *testing.T) { requireBrokerClosed(t, broker) })
	t.Run("the name server with certificates", func(t *testing.T) { requireNameServerClosed(t, broker) })
}

const listsPorts = runtime.GOOS == "linux"

// otherPorts returns the addresses on which a process listens, apart from the listed ones.
func otherPorts(t *testing.T, pid int, listed ...string) []string {
	if !listsPorts {
		return nil
	}
	return slices.DeleteFunc(testproc.Listening(t, pid), func(a string) bool { return slices.Contains(listed, a) })
}

// requireClosedByAUser adds the first user to a node without TLS, and tries its ports. The peer port stays open, which
// is why such a node runs only on loopback.
func requireClosedByAUser(t *testing.T, ports map[string]string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn, err := rpc.Dial(ctx, ports["client"], rpc.ConnOptions{})
	require.NoError(t, err)
	defer conn.Close()
	first, err := client.Open(client.Options{Endpoints: []string{ports["client"]}})
	require.NoError(t, err)
	defer first.Close()
	_, err = first.ChangeAccess(ctx, 0,
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetToken(access.Token{User: "root", Hash: access.HashToken("root-token")}))
	require.NoError(t, err)

	for verb := rpc.Verb(1); int(verb) < rpc.Verbs; verb++ {
		for _, group := range []string{"", "kv", tenantStore} {
			var refused *rpc.Error
			require.ErrorAs(t, callVerb(ctx, conn, group, verb), &refused, "%v on %q", verb, group)
			assert.Equal(t, rpc.CodeDenied, refused.Code, "%v on %q: %v", verb, group, refused)
		}
	}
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
}

func callVerb(ctx context.Context, conn *rpc.Conn, group string, verb rpc.Verb) error {
	if !verb.Streams() {
		return conn.Call(ctx, group, verb, &rpc.Empty{}, &rpc.Empty{})
	}
	stream, err := conn.Stream(ctx, group, verb, &rpc.Empty{})
	if err != nil {
		return err
	}
	defer stream.Close()
	return stream.Next(ctx, &rpc.Empty{})
}

// stranger has no credentials, like curl -k.
var stranger = &http.Client{
	Transport:     &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	Timeout:       30 * time.Second,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// openWithDefaults returns a host that has all ports, and their addresses by name.
func openWithDefaults(t *testing.T, secret string) (*kv.Host, map[string]string) {
	before := otherPorts(t, os.Getpid())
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
	require.Empty(t, otherPorts(t, os.Getpid(), slices.AppendSeq(before, maps.Values(ports))...))
	return host, ports
}

// runWithDefaults runs ledgerkv server until it is ready, and returns the addresses of its ports by name.
func runWithDefaults(t *testing.T, program, secret string) map[string]string {
	command := withoutSettings(program, "server", "--dir", t.TempDir(), "--groups", "1:kv:kv,2:"+tenantStore+":kv")
	scheme := "http://"
	if secret != "" {
		command.Env = append(command.Env, "LEDGERKV_SECRET="+secret)
		scheme = "https://"
	}
	ports := map[string]string{}
	for _, name := range []string{"peer", "client", "etcd", "admin"} {
		ports[name] = testproc.Address(t)
		command.Args = append(command.Args, "--"+name, ports[name])
	}
	process := testproc.Start(t, command)
	awaitReady(t, scheme+ports["admin"])
	require.Empty(t, otherPorts(t, process.Cmd.Process.Pid, slices.Collect(maps.Values(ports))...))
	return ports
}

func awaitReady(t *testing.T, url string) {
	require.Eventually(t, func() bool {
		code, _ := send(t, stranger, "GET", url+"/readyz")
		return code == http.StatusOK
	}, time.Minute, 50*time.Millisecond)
}

func requireAllListed(t *testing.T, host *kv.Host) {
	require.Equal(t, lastVerb, rpc.Verb(rpc.Verbs-1))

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
			pattern := (*gateway.Pattern)(h.FieldByName("pat").Addr().UnsafePointer())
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

// requireCertificate checks that a port ends a TLS connection before it can carry a request.
func requireCertificate(t *testing.T, address string) {
	conn, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true})
	require.NoError(t, err, address) // In TLS 1.3, the refusal follows the client's part of the handshake.
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = conn.Read(make([]byte, 1))
	require.ErrorContains(t, err, "certificate required", address)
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

	for _, name := range []string{"peer", "client", "etcd"} {
		requireCertificate(t, ports[name])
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
