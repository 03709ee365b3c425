//go:build unix

package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
)

// serveVariable makes the test binary run the service.
const serveVariable = "GUIDE_TEST_SERVE"

func TestMain(m *testing.M) {
	if os.Getenv(serveVariable) == "" {
		os.Exit(m.Run())
	}
	main()
}

func newSecret() string {
	random := make([]byte, 32)
	rand.Read(random)
	return base64.StdEncoding.EncodeToString(random)
}

// deployment has the settings that all replicas share, and counts the orders that they have accepted.
type deployment struct {
	*testing.T
	seeds           []string
	secret, archive string
	accepted        int
}

type replica struct {
	*testproc.Process
	web string
}

// launch starts a replica with an empty disk at each peer address.
func (d *deployment) launch(addresses ...string) (started []replica) {
	program, err := os.Executable()
	require.NoError(d, err)
	for _, listen := range addresses {
		web := testproc.Address(d)
		cmd := exec.Command(program)
		cmd.Env = append(os.Environ(), serveVariable+"=1",
			"ORDERS_SEEDS="+strings.Join(d.seeds, ","), "ORDERS_SECRET="+d.secret, "ORDERS_ARCHIVE="+d.archive,
			"ORDERS_DIR="+d.TempDir(), "ORDERS_HTTP="+web, "ORDERS_LISTEN="+listen, "ORDERS_CLIENT=127.0.0.1:0")
		started = append(started, replica{testproc.Start(d, cmd), web})
	}
	return started
}

// start launches replicas, and waits until all are ready.
func (d *deployment) start(addresses ...string) []replica {
	started := d.launch(addresses...)
	for _, r := range started {
		d.await(r, "GET", "/readyz", "200")
	}
	return started
}

func (d *deployment) stop(replicas ...replica) {
	for _, r := range replicas {
		require.NoError(d, r.Signal(syscall.SIGTERM))
	}
	for _, r := range replicas {
		require.NoError(d, r.Wait())
	}
}

// request returns the response's status and body, or why there was none.
func (r replica) request(method, path string) string {
	request, _ := http.NewRequest(method, "http://"+r.web+path, nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(body))
}

// await repeats a request until the response starts with one of the prefixes.
func (d *deployment) await(r replica, method, path string, prefixes ...string) {
	d.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		response := r.request(method, path)
		for _, prefix := range prefixes {
			if strings.HasPrefix(response, prefix) {
				return
			}
		}
		require.True(d, time.Now().Before(deadline), "%s %s: expected %q, found %s", method, path, prefixes, response)
	}
}

// order places one more order, and checks that all orders so far get confirmed.
func (d *deployment) order(r replica) {
	d.Helper()
	d.await(r, "PUT", fmt.Sprintf("/orders/%d?item=apples", d.accepted), "200", "409")
	d.accepted++
	for id := range d.accepted {
		d.await(r, "GET", fmt.Sprint("/orders/", id), `200 {"Item":"apples","Confirmed":true}`)
	}
}

func TestOrdersSurviveScalingAndTheLossOfAllDisks(t *testing.T) {
	d := &deployment{T: t, secret: newSecret(), archive: t.TempDir()}
	d.seeds = []string{testproc.Address(t), testproc.Address(t), testproc.Address(t)}
	first := d.start(d.seeds...)
	d.order(first[0])

	added := d.start(testproc.Address(t), testproc.Address(t))
	d.order(added[0])
	d.stop(first[0], first[1]) // Without a handover, this is a majority of the voters.
	d.order(added[1])

	d.stop(first[2], added[0], added[1])
	d.order(d.start(d.seeds...)[2])
}

func TestTheLastReplicaServesItsOrders(t *testing.T) {
	d := &deployment{T: t, secret: newSecret(), archive: t.TempDir()}
	d.seeds = []string{testproc.Address(t), testproc.Address(t), testproc.Address(t)}
	replicas := d.start(d.seeds...)
	last := replicas[2]
	d.order(last)
	replicas[0].Kill()
	replicas[1].Kill()

	empty := d.launch(d.seeds[0])[0]
	d.await(empty, "GET", "/livez", "200")
	require.Regexp(t, "^503", empty.request("GET", "/orders/0"))
	require.Regexp(t, "^503", last.request("PUT", "/orders/1?item=pears"))
	require.Regexp(t, "^503", empty.request("GET", "/readyz"))
	require.Equal(t, "200 ", last.request("GET", "/readyz"))
	require.Contains(t, last.request("GET", "/orders/0"), `200 {"Item":"apples","Confirmed":true}`)
}

// The guide starts with one node that has no port.
func TestANodeThatBeganAloneGrows(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	open := func(opts kv.Options) *kv.Store {
		store, err := kv.Open(opts)
		require.NoError(t, err)
		t.Cleanup(func() { store.Close() })
		return store
	}
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	alone := open(kv.Options{Dir: dirs[0]})
	require.NoError(t, place(ctx, alone, "17", "apples"))
	require.NoError(t, alone.Close())

	secret := newSecret()
	seeds := []string{testproc.Address(t), testproc.Address(t), testproc.Address(t)}
	var stores []*kv.Store
	for i, dir := range dirs {
		stores = append(stores, open(kv.Options{Dir: dir, Listen: seeds[i], Seeds: seeds, Voters: 3, Secret: secret}))
	}
	for _, store := range stores {
		require.NoError(t, store.Host().WaitJoined(ctx))
	}
	require.NoError(t, stores[0].Close())
	order, err := orders.On(stores[2]).Get(ctx, "17")
	require.NoError(t, err)
	require.Equal(t, "apples", order.Item)
}
