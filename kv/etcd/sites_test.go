package etcd

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/node"
)

// plainPort opens a host whose only port is an etcd port on loopback.
func plainPort(t *testing.T, insecure bool) (_ *kv.Host, url string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	host, err := kv.OpenHost(t.Context(), kv.HostOptions{
		Node: node.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}, Insecure: insecure,
		Groups:    []kv.GroupOptions{kv.StoreGroup(1, "kv")},
		Frontends: []kv.Frontend{Frontend(PortOptions{Listener: l, Advertise: "own.test:2379"})},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close()) })
	_, err = host.Group("kv").WaitReady(t.Context())
	require.NoError(t, err)
	return host, "http://" + l.Addr().String()
}

// send sends a request for a key. headers are names and values.
func send(t *testing.T, web *http.Client, method, url string, headers ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(`{"key": "YQ=="}`))
	require.NoError(t, err)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	r.Close = true
	answer, err := web.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	return answer.StatusCode, string(body)
}

func TestOtherSitesAreRefused(t *testing.T) {
	t.Parallel()
	_, byDefault := plainPort(t, false)
	_, insecure := plainPort(t, true)
	for _, test := range []struct {
		headers             []string
		byDefault, insecure int
	}{
		{nil, 200, 200},
		{[]string{"Host", "localhost:2379"}, 200, 200},
		{[]string{"Host", "own.test:2379", "Origin", "http://own.test:2379"}, 200, 200},
		{[]string{"Host", "etcd.default.svc:2379"}, 403, 200},
		{[]string{"Host", "rebound.test:2379", "Origin", "http://rebound.test:2379"}, 403, 403},
		{[]string{"Origin", "http://other.test"}, 403, 403},
		{[]string{"Origin", "null"}, 403, 403},
		{[]string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "document"}, 403, 403},
		{[]string{"Sec-Fetch-Site", "same-site"}, 403, 403},
	} {
		for url, want := range map[string]int{byDefault: test.byDefault, insecure: test.insecure} {
			for _, path := range []string{"/v3/kv/range", "/v3beta/kv/deleterange"} {
				code, body := send(t, http.DefaultClient, "POST", url+path, test.headers...)
				require.Equal(t, want, code, "%s %v: %s", path, test.headers, body)
			}
		}
	}
}

func TestWithTLSAnyHostNameWorks(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	url := "https://" + p.addresses[1] + "/v3/kv/range"
	code, body := send(t, p.as("root").web, "POST", url, "Host", "etcd.default.svc:2379")
	require.Equal(t, http.StatusOK, code, body)
	code, body = send(t, p.as("root").web, "POST", url, "Origin", "https://other.test")
	require.Equal(t, http.StatusForbidden, code, body)
}

func TestAPortThatCantIdentifyUsersHidesItsMetrics(t *testing.T) {
	t.Parallel()
	host, url := plainPort(t, false)
	code, body := send(t, http.DefaultClient, "GET", url+"/metrics")
	require.Equal(t, http.StatusOK, code, body)
	_, err := host.Store("kv").ChangeAccess(t.Context(), 0,
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}))
	require.NoError(t, err)
	code, body = send(t, http.DefaultClient, "GET", url+"/metrics")
	require.Equal(t, http.StatusUnauthorized, code, body)
}
