package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/adminport"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/secure"
)

// The routes of a broker with accounts. TestAStrangerFindsOnlyTheHealthChecks in kv/etcd lists its requests.
var (
	// openCodes get an empty answer without an account: they only introduce one broker to another.
	openCodes = []remoting.Code{checkReplyAccounts, relayFor}

	openPaths    = []string{"/healthz", "/livez", "/readyz"}
	guardedPaths = []string{
		"/", "/cluster", "/status", "/metrics", "/console/", "/debug/pprof/", "/debug/pprof/cmdline",
		"/healthz/../metrics", "/a-later-page",
	}
	// openVerbs let the pages of plain brokers show each other's health. With certificates, there are none.
	openVerbs = []rpc.Verb{rpc.VerbStatus, rpc.VerbMembers}
)

// It is not parallel, because it lists the ports of the process.
func TestWithoutCredentialsOnlyHealthChecksAnswer(t *testing.T) {
	require.Equal(t, openPaths, adminport.HealthChecks)

	for name, certified := range map[string]bool{"plain replication": false, "replication with TLS": true} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t)
			first := freePorts(t, 6)
			vip, masterVIP, own, master, replication, page := first, first+1, first+2, first+3, first+4, first+5
			text, _ := aclSettings(t)
			scheme := "http"
			if certified {
				ca, root, err := secure.NewAuthority("DefaultCluster/a", 24*time.Hour)
				require.NoError(t, err)
				text += tlsSettings(t, ca, root, "master", "tls.replication.")
				scheme = "https"
			}
			settings, err := config.Parse(fmt.Sprintf("%s\nbrokerName=a\nlistenPort=%d\nhaListenPort=%d\n"+
				"masterAddress=%s\nnamesrvAddr=%s\nstorePathRootDir=%s",
				text, own, replication, onLoopback(master), c.names.Addr(), filepath.ToSlash(t.TempDir())))
			require.NoError(t, err)
			before := listeningPorts(t)
			b, err := Open(t.Context(), settings, onLoopback(page), logger())
			require.NoError(t, err)
			defer func() { require.NoError(t, b.Close()) }()
			c.brokers = append(c.brokers, b)
			mustSend(t, c.as(t, "operator").client, "orders", "secret")

			status := tcpAddress(t, b.store.Host().Addr("client")).Port
			var opened map[int]bool
			require.Eventually(t, func() bool { // The master opens its two ports last.
				opened = listeningPorts(t)
				return opened[masterVIP]
			}, patience, 5*time.Millisecond)
			maps.DeleteFunc(opened, func(port int, _ bool) bool { return before[port] })
			require.ElementsMatch(t, []int{vip, own, masterVIP, master, replication, page, status},
				slices.Collect(maps.Keys(opened)), "each port needs a check below")

			for _, port := range []int{vip, own, masterVIP, master} {
				checkClientPort(t, c.as(t, ""), onLoopback(port))
			}
			checkUnlistedCodes(t, c.as(t, ""))
			checkPage(t, scheme+"://"+onLoopback(page))
			for _, address := range []string{b.store.Host().Node().Addr(), b.store.Host().Addr("client")} {
				if certified {
					checkCertificateIsRequired(t, address)
				}
				require.True(t, tcpAddress(t, address).IP.IsLoopback(), address)
			}
			if !certified {
				checkStatusPort(t, onLoopback(status))
			}
		})
	}
}

func onLoopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func tcpAddress(t *testing.T, address string) *net.TCPAddr {
	found, err := net.ResolveTCPAddr("tcp", address)
	require.NoError(t, err)
	return found
}

// listeningPorts returns the TCP ports that this process has open.
func listeningPorts(t *testing.T) map[int]bool {
	ports := map[int]bool{}
	for _, address := range testproc.Listening(t, os.Getpid()) {
		ports[tcpAddress(t, address).Port] = true
	}
	return ports
}

func checkClientPort(t *testing.T, stranger *one, address string) {
	conn, err := stranger.client.Connect(patient(t), address)
	require.NoError(t, err)
	guardedCodes := slices.AppendSeq(slices.Collect(maps.Keys(brokerHandlers)), maps.Keys(masterHandlers))
	for _, code := range slices.Concat(openCodes, guardedCodes) { // The later ones come as if they were forwarded.
		if code == remoting.ConsumerSendMessageBack {
			continue // It gets no answer; see checkUnlistedCodes.
		}
		request := (&remoting.Command{Code: code, Body: []byte("x")}).Set("topic", "orders").Set("client", "127.0.0.1:1")
		answer, err := conn.Call(patient(t), request)
		require.NoError(t, err)
		want := remoting.NoPermission
		if slices.Contains(openCodes, code) {
			want = remoting.Success
		}
		require.Equal(t, want, answer.Code, "request %d at %s: %s", code, address, answer.Remark)
		require.Empty(t, answer.Body)
	}
}

// checkUnlistedCodes tries every code of 16 bits on the service that all client ports share.
func checkUnlistedCodes(t *testing.T, stranger *one) {
	conn, err := stranger.client.Connect(patient(t), stranger.broker.address)
	require.NoError(t, err)
	service := stranger.broker.service()
	var open []remoting.Code
	for code := remoting.Code(-1 << 15); code < 1<<16; code++ {
		request := &remoting.Command{Code: code}
		started := service.Start(conn, request)
		answer := service.Handle(t.Context(), conn, request)
		if started || (answer != nil && answer.Code != remoting.NoPermission) {
			open = append(open, code)
		}
	}
	require.Equal(t, openCodes, open)
}

func checkPage(t *testing.T, url string) {
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer browser.CloseIdleConnections()
	get := func(path, user, password string) (int, string) {
		request, err := http.NewRequestWithContext(patient(t), "GET", url+path, nil)
		require.NoError(t, err)
		if user != "" {
			request.SetBasicAuth(user, password)
		}
		answer, err := browser.Do(request)
		require.NoError(t, err)
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		require.NoError(t, err)
		return answer.StatusCode, string(body)
	}
	for _, path := range openPaths {
		require.Eventually(t, func() bool {
			code, _ := get(path, "", "")
			return code == http.StatusOK
		}, patience, 20*time.Millisecond, path)
	}
	for _, path := range guardedPaths {
		for user, password := range map[string]string{
			"": "", "unknown": "", "operator": "wrong", "billing": "billing-secret",
		} {
			code, body := get(path, user, password)
			require.Equal(t, http.StatusUnauthorized, code, "%s as %q", path, user)
			require.NotContains(t, body, "orders")
		}
	}
	for _, path := range []string{"/", "/cluster", "/metrics"} {
		code, body := get(path, "operator", "operator-secret")
		require.Equal(t, http.StatusOK, code, path)
		require.Contains(t, body, "orders", path)
	}
	code, _ := get("/debug/pprof/heap", "operator", "operator-secret")
	require.NotEqual(t, http.StatusOK, code, "the heap has secret keys")
}

func checkCertificateIsRequired(t *testing.T, address string) {
	conn, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true})
	require.NoError(t, err) // In TLS 1.3, the refusal follows the client's part of the handshake.
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(patience)))
	_, err = conn.Read(make([]byte, 1))
	require.ErrorContains(t, err, "certificate required", address)
	_, err = rpc.Dial(patient(t), address, rpc.ConnOptions{})
	require.Error(t, err, "without TLS")
}

// checkStatusPort tries every verb of LedgerKV's client protocol, on the store and on the commit log.
func checkStatusPort(t *testing.T, address string) {
	conn, err := rpc.Dial(patient(t), address, rpc.ConnOptions{})
	require.NoError(t, err)
	defer conn.Close()
	call := func(group string, verb rpc.Verb, args rpc.Message) rpc.Code {
		var err error
		if verb.Streams() {
			var stream *rpc.Stream
			stream, err = conn.Stream(patient(t), group, verb, args)
			require.NoError(t, err)
			defer stream.Close()
			err = stream.Next(patient(t), &rpc.Empty{})
		} else {
			err = conn.Call(patient(t), group, verb, args, &rpc.Empty{})
		}
		if refused, ok := errors.AsType[*rpc.Error](err); ok {
			return refused.Code
		}
		return rpc.CodeOK
	}
	require.Equal(t, rpc.CodeDenied, call(commitLog, rpc.VerbLogGet, &rpc.LogGetArgs{}))
	require.Equal(t, rpc.CodeDenied, call("kv", rpc.VerbRange, &rpc.RangeArgs{}))
	for verb := rpc.Verb(1); int(verb) < int(rpc.Verbs); verb++ {
		for _, group := range []string{"", "kv", commitLog} {
			if !slices.Contains(openVerbs, verb) {
				require.NotEqual(t, rpc.CodeOK, call(group, verb, &rpc.Empty{}), "%v on %q", verb, group)
			}
		}
	}
}
