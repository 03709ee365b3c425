package etcd

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/secure"
)

// metricsPage is the text of /metrics.
type metricsPage string

func (p metricsPage) value(t *testing.T, series string) float64 {
	t.Helper()
	found := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(series) + ` (.*)$`).FindStringSubmatch(string(p))
	require.NotNil(t, found, series)
	value, err := strconv.ParseFloat(found[1], 64)
	require.NoError(t, err)
	return value
}

func (p metricsPage) bounds(prefix string) string {
	var all []string
	for _, m := range regexp.MustCompile(regexp.QuoteMeta(prefix)+`.*le="(.*)"`).FindAllStringSubmatch(string(p), -1) {
		all = append(all, m[1])
	}
	return strings.Join(all, " ")
}

func getMetrics(t *testing.T, transport *http.Transport, url, token string) (int, metricsPage) {
	t.Helper()
	defer transport.CloseIdleConnections()
	request, err := http.NewRequest(http.MethodGet, url+"/metrics", nil)
	require.NoError(t, err)
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, metricsPage(err.Error())
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, metricsPage(text)
}

// serveFirstNode opens an etcd port, and returns a connection to it and a function that scrapes it.
func serveFirstNode(t *testing.T, c *kvtest.Cluster) (*grpc.ClientConn, func() metricsPage) {
	s, err := New(Options{Store: c.Store(0)})
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	l, link := c.Listen(0, 2379), c.Link()
	go s.Serve(l)
	conn, err := grpc.NewClient("passthrough:///"+l.Addr().String(), grpc.WithContextDialer(link.Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	web := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return link.Dial(ctx, address)
	}}
	return conn, func() metricsPage {
		code, page := getMetrics(t, web, "http://"+l.Addr().String(), "")
		require.Equal(t, http.StatusOK, code, page)
		return page
	}
}

func TestMetricsFollowTheEventsThatEtcdsAlertsLookFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		c.SetLeader(0)
		conn, scrape := serveFirstNode(t, c)
		const put = `grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}`
		const watch = `grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"}`
		failures := fmt.Sprintf(`etcd_network_peer_sent_failures_total{To="%x"}`, idOf(string(c.ID(1))))
		client, first := pb.NewKVClient(conn), scrape()

		_, err := client.Put(t.Context(), &pb.PutRequest{Key: []byte("key")})
		require.NoError(t, err)
		_, err = client.Put(t.Context(), &pb.PutRequest{})
		require.Error(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		_, err = pb.NewWatchClient(conn).Watch(ctx)
		require.NoError(t, err)
		time.Sleep(time.Second)
		cancel()
		time.Sleep(time.Second)
		status, err := pb.NewMaintenanceClient(conn).Status(t.Context(), &pb.StatusRequest{})
		require.NoError(t, err)
		page := scrape()
		for series, want := range map[string]float64{
			"etcd_server_has_leader": 1, "etcd_server_is_leader": 1, "etcd_server_proposals_failed_total": 0,
			"etcd_debugging_mvcc_keys_total": 1, "etcd_mvcc_db_total_size_in_bytes": float64(status.DbSize),
			"etcd_mvcc_db_total_size_in_use_in_bytes": float64(status.DbSize), failures: first.value(t, failures),
			`grpc_server_started_total{` + put: 2, `grpc_server_handling_seconds_count{` + put: 2,
			`grpc_server_handled_total{grpc_code="OK",` + put:              1,
			`grpc_server_handled_total{grpc_code="InvalidArgument",` + put: 1,
			`grpc_server_handled_total{grpc_code="Canceled",` + watch:      1,
		} {
			require.Equal(t, want, page.value(t, series), series)
		}
		require.Greater(t, page.value(t, "etcd_server_quota_backend_bytes"), float64(status.DbSize))
		require.Positive(t, page.value(t, "etcd_disk_wal_fsync_duration_seconds_count"))
		require.Equal(t, "0.001 0.002 0.004 0.008 0.016 0.032 0.064 0.128 0.256 0.512 1.024 2.048 4.096 8.192 +Inf",
			page.bounds("etcd_disk_wal_fsync_duration_seconds_bucket{"))
		require.Equal(t, "0.005 0.01 0.025 0.05 0.1 0.25 0.5 1 2.5 5 10 +Inf",
			page.bounds(`grpc_server_handling_seconds_bucket{grpc_method="Put"`))

		c.SetLeader(2)
		c.SetLeader(0)
		const changes = "etcd_server_leader_changes_seen_total"
		require.Equal(t, page.value(t, changes)+2, scrape().value(t, changes))

		c.Stop(1) // etcdMembersDown needs more than 0.01 failures per second, on an idle cluster too.
		time.Sleep(time.Minute)
		before := scrape().value(t, failures)
		time.Sleep(time.Minute)
		require.Greater(t, scrape().value(t, failures), before+1)

		c.Stop(2)
		time.Sleep(time.Minute)
		_, err = client.Put(t.Context(), &pb.PutRequest{Key: []byte("key")})
		require.Error(t, err)
		page = scrape()
		require.Zero(t, page.value(t, "etcd_server_has_leader"))
		require.Equal(t, 1.0, page.value(t, "etcd_server_proposals_failed_total"))
		require.Equal(t, 1.0, page.value(t, `grpc_server_handled_total{grpc_code="Unavailable",`+put))
	})
}

func TestWhoMaySeeTheMetrics(t *testing.T) {
	const noHandshake, scrapeToken = 0, "the-token-for-metrics"
	t.Setenv("LEDGERKV_METRICS_TOKEN", scrapeToken)
	for _, test := range []struct {
		name          string
		access        server.Access
		openToClients bool
		codes         map[string]int // by key of callers
	}{
		{"default", "", true, map[string]int{"anonymous": 401, "stranger": 401, "bob": 403, "root": 200}},
		{"open", server.AccessOpen, true, map[string]int{"anonymous": 200, "stranger": 200}},
		{"certificates", "", false, map[string]int{"anonymous": noHandshake, "stranger": 401, "alice": 403, "root": 200}},
		{"identity", server.AccessIdentity, true,
			map[string]int{"anonymous": 401, "stranger": 401, "expired token": 401, "alice": 403, "bob": 403, "root": 200}},
		{"off", server.AccessOff, true, map[string]int{"root": 403}},
	} {
		t.Run(test.name, func(t *testing.T) {
			authority, ca, err := secure.NewAuthority("ledgerkv", 1000*time.Hour)
			require.NoError(t, err)
			p := &ports{t: t, authority: authority, roots: x509.NewCertPool()}
			p.roots.AppendCertsFromPEM(ca.Cert)
			identity, err := secure.Load(secure.Options{Config: p.tls("n1"), OpenToClients: test.openToClients})
			require.NoError(t, err)
			c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
				opts.Node.TLS = identity
				opts.Frontends = []kv.Frontend{
					server.Frontend(server.PortOptions{Client: "127.0.0.1:0", AdminAccess: server.AdminAccess{Metrics: test.access}}),
					Frontend(PortOptions{Address: "127.0.0.1:0"}),
				}
			}})
			p.store = c.Store(c.Leader())
			p.addUsers()
			for name, want := range test.codes {
				web := &http.Transport{TLSClientConfig: p.tls(callers[name].certificate)}
				code, page := getMetrics(t, web, "https://"+c.Host(0).Addr("etcd"), callers[name].token)
				require.Equal(t, want, code, "%s: %s", name, page)
				require.Equal(t, want == http.StatusOK, strings.Contains(string(page), "etcd_server_has_leader 1"), name)
			}
			// The token replaces a user, but not the certificate that the port's TLS asks for.
			for _, certificate := range []string{"", "prometheus"} {
				want := http.StatusOK
				if certificate == "" && !test.openToClients {
					want = noHandshake
				} else if test.access == server.AccessOff {
					want = http.StatusForbidden
				}
				web := &http.Transport{TLSClientConfig: p.tls(certificate)}
				code, page := getMetrics(t, web, "https://"+c.Host(0).Addr("etcd"), scrapeToken)
				require.Equal(t, want, code, "%q: %s", certificate, page)
			}
		})
	}
}
