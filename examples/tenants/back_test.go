//go:build long && unix

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestATenantGoesBackAndForwardUnderRequests(t *testing.T) {
	command, err := testproc.LedgerKV.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	d := newDrill(t)
	d.replicas = d.replicas[:replicaCount]
	d.start(d.replicas...)
	acme, globex := d.startShop("acme"), d.startShop("globex")
	acme.awaitOrders()
	time.Sleep(11 * time.Second)

	target, asked := time.Now().Add(-10*time.Second), time.Now()
	printed := d.shell(command, "ledgerkv group restore tenant-acme --replace --time "+target.Format(time.RFC3339Nano))
	wentBack := time.Now()
	acme.awaitOrders()
	var undone []purchase
	for _, p := range acme.purchases() {
		found := acme.has(p)
		switch {
		case p.ended.Before(target), p.began.After(wentBack):
			require.True(t, found, "%s is lost", p.path)
		case p.began.After(target) && p.ended.Before(asked):
			require.False(t, found, "%s was not undone", p.path)
		}
		if !found {
			undone = append(undone, p)
		}
	}
	require.NotEmpty(t, undone)

	line := regexp.MustCompile(`(?m)ledgerkv group restore .*$`).FindString(printed)
	require.NotEmpty(t, line, "the command prints the way back")
	asked = time.Now()
	d.shell(command, line)
	wentForward := time.Now()
	acme.awaitOrders()
	acme.stop()
	globex.stop()
	for _, p := range acme.purchases() {
		switch {
		case p.ended.Before(target), slices.Contains(undone, p), p.began.After(wentForward):
			require.True(t, acme.has(p), "%s is lost", p.path)
		case p.began.After(wentBack) && p.ended.Before(asked):
			require.False(t, acme.has(p), "%s belongs to the store that was replaced last", p.path)
		}
	}
	for _, p := range globex.purchases() {
		require.True(t, globex.has(p), "%s is lost", p.path)
	}
	require.Zero(t, globex.uncertain.Load(), "the other tenant notices nothing")
	t.Logf("%d of %d orders were undone and came back; %d were uncertain",
		len(undone), len(acme.purchases()), acme.uncertain.Load())
}

// shell runs a line as an operator would, and returns its output.
func (d *drill) shell(command, line string) string {
	cmd := exec.CommandContext(d.t.Context(), "sh", "-c", `ledgerkv() { "$0" "$@"; }; `+line, command)
	cmd.Env = append(os.Environ(), "LEDGERKV_ENDPOINTS="+d.replicas[0].clientPort, "LEDGERKV_SECRET="+secret)
	began := time.Now()
	out, err := cmd.CombinedOutput()
	d.t.Logf("$ %s\n%s(%v)", line, out, time.Since(began).Round(time.Millisecond))
	require.NoError(d.t, err)
	return string(out)
}

// shop is a tenant with a customer at each replica.
type shop struct {
	*drill
	path string
	stop func()
	// uncertain counts the orders whose outcome the service could not tell.
	uncertain atomic.Int64

	mu     sync.Mutex
	placed []purchase
}

// purchase is an order that the service has acknowledged.
type purchase struct {
	path         string
	began, ended time.Time
}

func (d *drill) startShop(tenant string) *shop {
	s := &shop{drill: d, path: "/tenants/" + tenant}
	for _, path := range []string{s.path, s.path + "/orders/first"} {
		_, err := d.replicas[0].call("PUT", path)
		require.NoError(d.t, err)
	}
	ctx, cancel := context.WithCancel(d.t.Context())
	var customers sync.WaitGroup
	s.stop = func() {
		cancel()
		customers.Wait()
	}
	d.t.Cleanup(s.stop)
	for _, r := range d.replicas {
		customers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				s.buy(r, fmt.Sprint(s.path, "/orders/", r.name, "-", i))
				time.Sleep(50 * time.Millisecond)
			}
		})
		customers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				_, err := r.call("GET", s.path+"/orders/first") // Every state of the tenant has this order.
				assert.NoError(d.t, err, "reading %s at %s", s.path, r.name)
			}
		})
	}
	return s
}

// buy places an order. The only failure allowed is that of a write which was under way when its store ended.
func (s *shop) buy(r *replica, path string) {
	began := time.Now()
	_, err := r.call("PUT", path)
	if errors.Is(err, statusError(http.StatusServiceUnavailable)) {
		s.t.Logf("%s at %s: %v", path, r.name, err)
		assert.Regexp(s.t, "the outcome.* is unknown", err.Error())
		s.uncertain.Add(1)
		return
	}
	if assert.NoError(s.t, err, "%s at %s", path, r.name) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.placed = append(s.placed, purchase{path, began, time.Now()})
	}
}

func (s *shop) purchases() []purchase {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.placed)
}

// awaitOrders waits for some orders that begin after the call.
func (s *shop) awaitOrders() {
	const wanted = 20
	since := time.Now()
	s.await("orders of "+s.path, func() error {
		newer := slices.DeleteFunc(s.purchases(), func(p purchase) bool { return !p.began.After(since) })
		if len(newer) < wanted {
			return fmt.Errorf("%d of %d are placed", len(newer), wanted)
		}
		return nil
	})
}

func (s *shop) has(p purchase) bool {
	_, err := s.replicas[len(s.replicas)-1].call("GET", p.path)
	if err != nil {
		require.ErrorContains(s.t, err, kv.ErrNotFound.Error(), p.path)
	}
	return err == nil
}
