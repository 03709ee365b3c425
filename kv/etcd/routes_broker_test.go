package etcd

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/secure"
)

// This file is the broker's part of TestAStrangerFindsOnlyTheHealthChecks.

// The requests that a broker knows. Before you list a new one, decide who may send it.
var (
	guardedCodes = []remoting.Code{
		10, 11, 12, 14, 15, 17, 18, 21, 25, 26, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 41, 42, 46, 200, 201,
		202, 203, 204, 207, 208, 215, 222, 223, 225, 300, 303, 305, 307, 309, 310, 314, 315, 317, 320, 324, 325,
		328, 343, 351, 352, 361, 30001, 50000, 50001, 50002,
	}
	// openCodes need no account: they only introduce one broker to another.
	openCodes = []remoting.Code{30002, 30003}
)

// brokerPorts are the addresses of a broker's process.
type brokerPorts struct {
	// clients are listenPort, masterAddress and their VIP ports.
	clients           []string
	replication, page string
	// status is the LedgerKV client port of the page.
	status string
}

// requireAllCodesListed runs a broker without security, which tells the requests that it knows from the others.
func requireAllCodesListed(t *testing.T, binary string) {
	ports := startBroker(t, binary, "")
	known := codesNotAnswered(t, ports.clients[0], remoting.NotSupported, everyCode())
	require.ElementsMatch(t, slices.Concat(guardedCodes, openCodes), known)
}

// requireBrokerClosed runs a broker with the least that it needs off loopback.
func requireBrokerClosed(t *testing.T, binary string) {
	accounts := writePrivate(t, "accounts:\n- {accessKey: operator, secretKey: operator-secret, admin: true}\n")
	ports := startBroker(t, binary, fmt.Sprintf("aclEnable=true\nrocketmqHome=%s\nrocketmq.acl.plain.file=%s\n%s",
		filepath.ToSlash(t.TempDir()), accounts, certificates(t, "tls.replication.")))

	codes := everyCode()
	for _, address := range ports.clients {
		admitted := codesNotAnswered(t, address, remoting.NoPermission, codes)
		require.ElementsMatch(t, append(slices.Clone(openCodes), remoting.ConsumerSendMessageBack), admitted, address)
		codes = slices.Concat(guardedCodes, openCodes) // The ports share one service.
	}
	routes := map[string]int{}
	for pattern, code := range adminRoutes {
		if code != http.StatusOK {
			code = http.StatusUnauthorized
		}
		routes[pattern] = code
	}
	requireStatuses(t, "https://"+ports.page, routes)
	requireCertificate(t, ports.replication)
	if ports.status != "" {
		requireCertificate(t, ports.status)
	}
}

// requireNameServerClosed runs a name server with the least that it needs off loopback.
func requireNameServerClosed(t *testing.T, binary string) {
	address := testproc.Address(t)
	settings := "tls.server.mode=enforcing\ntls.server.need.client.auth=require\n" + certificates(t, "tls.server.")
	command := withoutSettings(binary, "namesrv", "-listen", address, "-tls", writePrivate(t, settings))
	process := testproc.Start(t, command)
	conn := awaitPort(t, address)
	_, err := conn.Call(t.Context(), &remoting.Command{Code: remoting.GetBrokerClusterInfo})
	require.ErrorIs(t, err, remoting.ErrDisconnected, "without TLS")
	requireCertificate(t, address)
	require.Empty(t, otherPorts(t, process.Cmd.Process.Pid, address))
}

// startBroker runs a master with a status page until it is ready. It fails if the broker has a port that is not listed.
func startBroker(t *testing.T, binary, settings string) (ports brokerPorts) {
	first := testproc.Ports(t, 6)
	for i := range 4 { // Each VIP port is two below its port.
		ports.clients = append(ports.clients, testproc.Loopback(first+i))
	}
	ports.replication, ports.page = testproc.Loopback(first+4), testproc.Loopback(first+5)
	scheme := "https://"
	if settings == "" {
		scheme = "http://"
	} else { // With accounts, the default is every interface.
		settings += "bindAddress=127.0.0.1\n"
	}
	settings += fmt.Sprintf("brokerName=a\nbrokerIP1=127.0.0.1\nlistenPort=%d\nmasterAddress=%s\nhaListenPort=%d\n"+
		"storePathRootDir=%s\n", first+2, ports.clients[3], first+4, filepath.ToSlash(t.TempDir()))
	process := testproc.Start(t, withoutSettings(binary, "-c", writePrivate(t, settings), "-page", ports.page))
	for _, address := range ports.clients {
		awaitPort(t, address)
	}
	awaitReady(t, scheme+ports.page)
	others := otherPorts(t, process.Cmd.Process.Pid, append(ports.clients, ports.replication, ports.page)...)
	if listsPorts {
		require.Len(t, others, 1)
		require.True(t, strings.HasPrefix(others[0], "127.0.0.1:"), others[0])
		ports.status = others[0]
	}
	return ports
}

func awaitPort(t *testing.T, address string) (conn *remoting.Conn) {
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var err error
		conn, err = remoting.Dial(t.Context(), address, nil)
		assert.NoError(c, err)
	}, time.Minute, 20*time.Millisecond)
	t.Cleanup(conn.Close)
	return conn
}

func everyCode() (codes []remoting.Code) {
	for code := range remoting.Code(1 << 16) {
		codes = append(codes, code)
	}
	return codes
}

// codesNotAnswered sends requests without an account, and returns those that don't get a given answer.
func codesNotAnswered(t *testing.T, address string, want remoting.Code, codes []remoting.Code) []remoting.Code {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	conn := awaitPort(t, address)
	var others []remoting.Code
	var mu sync.Mutex
	var senders sync.WaitGroup
	for part := range slices.Chunk(codes, 512) {
		senders.Go(func() {
			for _, code := range part {
				if code != remoting.ConsumerSendMessageBack { // Its refusal is silence; the broker's tests cover it.
					answer, err := conn.Call(ctx, &remoting.Command{Code: code})
					if !assert.NoError(t, err, "request %d", code) {
						return
					}
					if answer.Code == want && len(answer.Body) == 0 {
						continue
					}
				}
				mu.Lock()
				others = append(others, code)
				mu.Unlock()
			}
		})
	}
	senders.Wait()
	return others
}

// certificates returns the settings that name a new certificate, its key and its authority.
func certificates(t *testing.T, prefix string) string {
	ca, root, err := secure.NewAuthority("DefaultCluster/a", 24*time.Hour)
	require.NoError(t, err)
	pair, err := ca.Node("master", []string{"127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	return fmt.Sprintf("%[1]scertPath=%[2]s\n%[1]skeyPath=%[3]s\n%[1]strustCertPath=%[4]s\n", prefix,
		writePrivate(t, string(pair.Cert)), writePrivate(t, string(pair.Key)), writePrivate(t, string(root.Cert)))
}

func writePrivate(t *testing.T, content string) (path string) {
	path = filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return filepath.ToSlash(path)
}

// withoutSettings returns a command that takes no setting from the environment of the test.
func withoutSettings(binary string, args ...string) *exec.Cmd {
	command := exec.Command(binary, args...)
	command.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "LEDGERKV_") || strings.HasPrefix(variable, "NAMESRV_ADDR=")
	})
	return command
}
