package hosts_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

const (
	oldSecret = "Zk3vQ8pLr1XwT7uYb2NcH5dJm9AeG4sKo6fVi0RxWqE="
	newSecret = "9f2c41d7e08b63a5c1fe7402b9d8365ae4710cfb82d5963e0a7c4f1b58e2d693"
)

func TestTheErrorForAnEmptySecretNamesAllThatAnOpenClusterNeeds(t *testing.T) {
	opts := kv.Options{Dir: t.TempDir(), Node: "n1", Listen: "host-a:7412", Voters: 3}
	require.ErrorContains(t, opts.Validate(), "set AllowJoin, and off loopback also Insecure")
	opts.AllowJoin = true
	require.ErrorContains(t, opts.Validate(), "Insecure in Go (for ledgerkv server, --insecure")
	opts.Insecure = true
	require.NoError(t, opts.Validate())
}

func TestAnEmptySecretOpensNoClusterSilently(t *testing.T) {
	opts := kv.Options{Dir: t.TempDir(), Node: "n1", Listen: "127.0.0.1:0", Voters: 3}
	require.ErrorContains(t, opts.Validate(), "Secret is empty")
	require.NoError(t, kv.Options{Dir: "data", Voters: 1}.Validate(), "there is no peer port")
	opts.Secret = "hunter2"
	require.ErrorContains(t, opts.Validate(), `"ledgerkv secret"`)
	opts.Secret = oldSecret
	require.NoError(t, opts.Validate())

	var err error
	opts.NodeOptions.TLS, err = secure.Load(secure.Options{Secret: oldSecret})
	require.NoError(t, err)
	require.ErrorContains(t, opts.Validate(), "both Secret and")
	opts.Secret = ""
	require.NoError(t, opts.Validate())

	var log strings.Builder
	opts.NodeOptions.TLS = nil
	opts.AllowJoin = true
	opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	s, err := kv.Open(opts)
	require.NoError(t, err)
	require.NoError(t, s.Close())
	require.Contains(t, log.String(), "the cluster has no secret")
}

func TestTheSecretReachesAFrontend(t *testing.T) {
	var name string
	start := func(h *kv.Host) (kv.FrontendServer, error) {
		name = h.Options().Node.TLS.Name()
		return nil, errBroken
	}
	_, err := kv.Open(kv.Options{Dir: t.TempDir(), Secret: oldSecret, Frontends: []kv.Frontend{{Start: start}}})
	require.ErrorIs(t, err, errBroken)
	require.Equal(t, "n1", name)
}

func TestReloadReportsAChangedSecret(t *testing.T) {
	opts := kv.HostOptions{
		Node: node.Options{Dir: t.TempDir(), Logger: hosttest.Quiet}, Groups: []kv.GroupOptions{kv.StoreGroup(1, "kv")},
		Secret: oldSecret,
	}
	h, err := kv.NewHost(opts)
	require.NoError(t, err)
	defer h.Close()
	require.Empty(t, h.Options().Secret)
	restart, err := h.Reload(h.Options())
	require.NoError(t, err)
	require.Empty(t, restart)
	for secret, want := range map[string][]string{oldSecret: nil, newSecret: {"Secret"}} {
		opts = h.Options()
		opts.Node.TLS = nil
		opts.Secret = secret
		restart, err = h.Reload(opts)
		require.NoError(t, err)
		require.Equal(t, want, restart)
	}
}

// One node after another restarts, while the next one writes.
func TestAClusterAdoptsAndRotatesASecretUnderLoad(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	base, dir := testproc.Ports(t, 4), t.TempDir()
	address := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", base+i) }
	open := func(i int, secure func(*kv.Options)) *kv.Store {
		opts := kv.Options{
			Dir: fmt.Sprint(dir, "/", i), Node: kv.NodeID(fmt.Sprint("n", i)), Listen: address(i),
			Seeds: []string{address(0), address(1), address(2)}, Voters: 3, Logger: hosttest.Quiet,
		}
		secure(&opts)
		s, err := kv.Open(opts)
		require.NoError(t, err)
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	withSecret := func(secret string) func(*kv.Options) { return func(o *kv.Options) { o.Secret = secret } }
	var stores [3]*kv.Store
	for i := range stores {
		stores[i] = open(i, func(o *kv.Options) { o.AllowJoin = true })
	}
	for _, s := range stores {
		require.NoError(t, s.Host().WaitJoined(ctx))
	}

	migrating, err := secure.Load(secure.Options{Secret: oldSecret, AcceptPlain: true})
	require.NoError(t, err)
	written := 0
	for _, step := range []func(*kv.Options){
		func(o *kv.Options) { o.NodeOptions.TLS = migrating },
		withSecret(oldSecret), withSecret(oldSecret + "," + newSecret), withSecret(newSecret),
	} {
		for i := range stores {
			restarting, restarted := context.WithCancel(ctx)
			var load sync.WaitGroup
			var failure error
			writer := stores[(i+1)%len(stores)]
			load.Go(func() {
				for failure == nil && restarting.Err() == nil {
					_, failure = writer.Put(ctx, fmt.Appendf(nil, "k%d", written), nil)
					written++
				}
			})
			require.NoError(t, stores[i].Close())
			stores[i] = open(i, step)
			require.NoError(t, stores[i].Host().WaitJoined(ctx))
			restarted()
			load.Wait()
			require.NoError(t, failure)
		}
	}

	stranger := open(3, withSecret(oldSecret))
	for !strings.Contains(fmt.Sprint(stranger.Host().Ready()), "a different secret") {
		require.NoError(t, ctx.Err(), "%v", stranger.Host().Ready())
		time.Sleep(10 * time.Millisecond)
	}
	require.NoError(t, stranger.Close())
	joiner := open(3, withSecret(newSecret))
	require.NoError(t, joiner.Host().WaitJoined(ctx))
	all, err := joiner.Range(ctx, kv.RangeOptions{Prefix: []byte("k"), CountOnly: true})
	require.NoError(t, err)
	require.Equal(t, written, all.Count)
}
