//go:build long && unix

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

var (
	tenants = flag.Int("tenants", 100, "the number of tenants in the drill")
	seed    = flag.Uint64("seed", rand.Uint64(), "the seed of the drill's requests")
)

const (
	asReplica = "TENANTS_TEST_REPLICA"
	callers   = 4
	// patience bounds each wait. It allows for a busy machine.
	patience = 5 * time.Minute
)

func TestMain(m *testing.M) {
	if os.Getenv(asReplica) != "" {
		main()
		return
	}
	m.Run()
}

func TestTenantsAreServedThroughRestartsScalingAndACrash(t *testing.T) {
	d := newDrill(t)
	first, seventh := d.replicas[:6], d.replicas[6]
	d.start(first...)
	d.createTenants()
	stopCallers := d.startCallers()
	defer stopCallers()
	d.serve("the start")

	before := d.placement()
	for _, r := range first {
		d.stop(r)
		d.serve("the stop of " + r.name)
		assert.Equal(t, before, d.placement(), "the stop of %s has moved stores", r.name)
		d.start(r)
		d.serve("the restart of " + r.name)
		assert.Equal(t, before, d.placement(), "the restart of %s has moved stores", r.name)
	}

	d.start(seventh)
	d.awaitSpread(7)
	d.serve("a seventh replica")

	d.stop(first[0])
	d.stop(first[4])
	d.awaitSpread(5)
	d.serve("the stop of two")

	d.crashed.Store(true)
	first[1].ready.Store(false)
	first[1].process.Kill()
	d.serve("a crash")
	stopCallers()
	for _, o := range d.acknowledged {
		d.await("the confirmation of "+o.path(), func() error {
			body, err := seventh.call("GET", o.path())
			require.NotErrorIs(t, err, statusError(http.StatusNotFound), "%s is lost", o.path())
			if err == nil && body != o.json(true) {
				return fmt.Errorf("found %s", body)
			}
			return err
		})
	}
	t.Logf("all %d acknowledged orders are stored and confirmed", len(d.acknowledged))
}

// drill runs the service in real processes, and acts as their load balancer.
type drill struct {
	t        *testing.T
	began    time.Time
	replicas []*replica
	admin    *client.Client
	// crashed is set before a replica is killed. Requests may then fail, but still must not be wrong.
	crashed atomic.Bool

	mu           sync.Mutex
	acknowledged []request
}

type replica struct {
	name, dir, address string
	clientPort         string
	env                []string
	process            *testproc.Process
	// ready is set from the first success of /readyz until just before the replica gets a signal.
	ready atomic.Bool
}

// request is the number of an order. Consecutive ones belong to different tenants.
type request int

func (o request) path() string { return fmt.Sprintf("/tenants/t%d/orders/%d", int(o)%*tenants, o) }

func (o request) json(confirmed bool) string {
	return fmt.Sprintf(`{"Item":"%d","Confirmed":%t}`, o, confirmed)
}

func newDrill(t *testing.T) *drill {
	const replicas = 7
	t.Logf("-seed %d", *seed)
	d := &drill{t: t, began: time.Now()}
	var peers, clients []string
	for range replicas {
		peers = append(peers, testproc.Address(t))
		clients = append(clients, testproc.Address(t))
	}
	backups := t.TempDir()
	for i := range replicas {
		r := &replica{name: fmt.Sprint("r", i+1), dir: t.TempDir(), address: testproc.Address(t)}
		r.clientPort = clients[i]
		r.env = append(os.Environ(), asReplica+"=1", "TENANTS_SECRET="+secret, "TENANTS_ARCHIVE="+backups,
			"TENANTS_SEEDS="+strings.Join(peers[:3], ","), "TENANTS_DIR="+r.dir, "TENANTS_HTTP="+r.address,
			"TENANTS_LISTEN="+peers[i], "TENANTS_CLIENT="+clients[i], "TENANTS_RESTARTS_IN_PLACE=true")
		d.replicas = append(d.replicas, r)
	}
	var err error
	d.admin, err = client.Open(client.Options{Endpoints: clients, Secret: secret})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, d.admin.Close()) })
	return d
}

type statusError int

func (e statusError) Error() string { return http.StatusText(int(e)) }

// call makes a request. The error wraps a statusError if the replica has answered.
func (r *replica) call(method, path string) (string, error) {
	req, err := http.NewRequest(method, "http://"+r.address+path, nil)
	if err != nil {
		return "", err
	}
	req.Close = true // A kept connection could be one to the replica's previous process.
	response, err := (&http.Client{Timeout: patience}).Do(req)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%w: %s", statusError(response.StatusCode), body)
	}
	return strings.TrimSpace(string(body)), err
}

func (d *drill) await(what string, check func() error) {
	d.t.Helper()
	deadline := time.Now().Add(patience)
	for err := check(); err != nil; err = check() {
		require.True(d.t, time.Now().Before(deadline), "waiting for %s: %v", what, err)
		time.Sleep(200 * time.Millisecond)
	}
}

// start starts replicas, and waits until they are ready. The flag -artifacts keeps their logs.
func (d *drill) start(replicas ...*replica) {
	for _, r := range replicas {
		cmd := exec.Command(os.Args[0])
		cmd.Env = r.env
		var err error
		r.process, err = testproc.Launch(cmd, filepath.Join(d.t.ArtifactDir(), r.name+".log"))
		require.NoError(d.t, err)
		d.t.Cleanup(r.process.Kill)
	}
	for _, r := range replicas {
		d.await(r.name, func() error {
			select {
			case <-r.process.Done():
				d.t.Fatalf("%s has exited:\n%s", r.name, r.process.Output())
			default:
			}
			_, err := r.call("GET", "/readyz")
			return err
		})
		r.ready.Store(true)
	}
}

func (d *drill) stop(r *replica) {
	r.ready.Store(false)
	if err := r.process.Stop(syscall.SIGTERM); err != nil {
		d.t.Fatalf("stopping %s: %v\n%s", r.name, err, r.process.Output())
	}
}

func (d *drill) createTenants() {
	for i := range *tenants {
		_, err := d.replicas[i%6].call("PUT", fmt.Sprint("/tenants/t", i))
		require.NoError(d.t, err)
	}
	d.awaitSpread(6)
}

// stores returns the tenants' groups.
func (d *drill) stores() []client.GroupInfo {
	ctx, cancel := context.WithTimeout(d.t.Context(), patience)
	defer cancel()
	info, err := d.admin.Cluster(ctx)
	require.NoError(d.t, err)
	return slices.DeleteFunc(info.Groups, func(g client.GroupInfo) bool { return g.Declared })
}

// placement returns the members of each store, and the directories of each replica's groups. A copy adds to both.
func (d *drill) placement() map[string][]string {
	found := map[string][]string{}
	for _, g := range d.stores() {
		found[g.Name] = slices.Sorted(slices.Values(slices.Concat(g.Voters, g.Learners)))
	}
	for _, r := range d.replicas[:6] {
		entries, err := os.ReadDir(filepath.Join(r.dir, "groups"))
		require.NoError(d.t, err)
		for _, e := range entries {
			found[r.name] = append(found[r.name], e.Name())
		}
	}
	return found
}

// awaitSpread waits until no store is moving, and so many nodes each have about their share of them.
func (d *drill) awaitSpread(nodes int) {
	d.await(fmt.Sprintf("the stores to spread over %d nodes", nodes), func() error {
		held := map[string]int{}
		for _, g := range d.stores() {
			if len(g.Voters) != 3 || len(g.Learners) > 0 {
				return fmt.Errorf("%s has the voters %v and the learners %v", g.Name, g.Voters, g.Learners)
			}
			for _, id := range g.Voters {
				held[id]++
			}
		}
		share := *tenants * 3 / nodes
		for _, n := range held {
			if len(held) != nodes || n < share-1 {
				return fmt.Errorf("the nodes hold %v", held)
			}
		}
		return nil
	})
}

func (d *drill) orders() []request {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.acknowledged
}

// serve waits for as many further orders as there are tenants.
func (d *drill) serve(after string) {
	want := len(d.orders()) + *tenants
	d.await("orders after "+after, func() error {
		if missing := want - len(d.orders()); missing > 0 {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})
	d.t.Logf("%v: %d orders after %s", time.Since(d.began).Round(time.Second), want, after)
}

// startCallers places orders until stop is called. Each order is read back, and so is an earlier one.
func (d *drill) startCallers() (stop func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	var last atomic.Int64
	for i := range uint64(callers) {
		random := rand.New(rand.NewPCG(*seed, i))
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				o := request(last.Add(1))
				if !d.expect(random, "PUT", fmt.Sprint(o.path(), "?item=", o), `"placed"`) {
					continue
				}
				d.mu.Lock()
				d.acknowledged = append(d.acknowledged, o)
				earlier := d.acknowledged[random.IntN(len(d.acknowledged))]
				d.mu.Unlock()
				for _, o := range []request{o, earlier} {
					d.expect(random, "GET", o.path(), o.json(false), o.json(true))
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// expect sends a request once, to a random ready replica. It reports whether the answer is one of those wanted.
func (d *drill) expect(random *rand.Rand, method, path string, want ...string) bool {
	ready := slices.DeleteFunc(slices.Clone(d.replicas), func(r *replica) bool { return !r.ready.Load() })
	r := ready[random.IntN(len(ready))]
	body, err := r.call(method, path)
	what := fmt.Sprintf("%s: %s %s at %s", time.Now().Format(time.TimeOnly), method, path, r.name)
	status, answered := errors.AsType[statusError](err)
	switch {
	case err == nil:
		return assert.Contains(d.t, want, body, what)
	case !answered && !r.ready.Load():
		// The replica has closed its port since it was chosen.
	case status == http.StatusServiceUnavailable && d.crashed.Load():
		d.t.Logf("%s, after the crash: %v", what, err)
	default:
		d.t.Errorf("%s: %v", what, err)
	}
	return false
}
