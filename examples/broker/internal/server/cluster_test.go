package server

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// patience bounds every wait of the tests. No test that passes waits for it to expire.
const patience = time.Minute

// patient returns the context for one wait.
func patient(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// receive waits for a value.
func receive[T any](t testing.TB, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(patience):
		t.Fatalf("nothing was received within %v", patience)
	}
	return value
}

// cluster is a name server and brokers in this process.
type cluster struct {
	t       testing.TB
	names   *namesrv.Server
	configs []config.Config
	brokers []*Broker // nil: stopped
}

// logger prints the brokers' logs if -v and BROKER_LOG are set.
func logger() *slog.Logger {
	if os.Getenv("BROKER_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, nil))
}

// freePorts reserves n consecutive ports, and returns the first.
func freePorts(t testing.TB, n int) int { return testproc.Ports(t, n) }

// openBroker starts a broker without a status page.
func openBroker(c config.Config, log *slog.Logger) (*Broker, error) {
	return Open(context.Background(), c, "", log)
}

// startCluster starts a name server, and a broker for each configuration text.
func startCluster(t testing.TB, files ...string) *cluster {
	t.Helper()
	names, err := namesrv.Open("127.0.0.1:0", logger())
	require.NoError(t, err)
	c := &cluster{t: t, names: names, brokers: make([]*Broker, len(files))}
	root := t.TempDir() // cleanups run in reverse order, so the brokers stop before it is removed
	t.Cleanup(func() {
		c.stop(0, len(files))
		names.Close()
	})
	for i, text := range files {
		dir := filepath.Join(root, fmt.Sprint(i))
		parsed, err := config.Parse(text + "\nbindAddress=127.0.0.1\nlistenPort=0\nnamesrvAddr=" + names.Addr() +
			"\nstorePathRootDir=" + dir)
		require.NoError(t, err)
		c.configs = append(c.configs, parsed)
	}
	c.start(0, len(files))
	return c
}

// start starts the brokers [from, to).
func (c *cluster) start(from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		b, err := openBroker(c.configs[i], logger())
		require.NoError(c.t, err)
		c.brokers[i] = b
	}
}

// stop stops the running brokers in [from, to).
func (c *cluster) stop(from, to int) {
	var all sync.WaitGroup
	for i := from; i < to; i++ {
		if b := c.brokers[i]; b != nil {
			c.brokers[i] = nil
			all.Go(func() {
				if err := b.Close(); err != nil {
					c.t.Error(err)
				}
			})
		}
	}
	all.Wait()
}

// three is a group of three brokers that elect their master.
func three(t testing.TB) *cluster {
	port := freePorts(t, 6) // three for peers; the last for the master, whose VIP port is two below
	var files []string
	for i := range 3 {
		files = append(files, fmt.Sprintf(
			"brokerClusterName=c\nbrokerName=a\nenableDLegerCommitLog=true\ndLegerGroup=a\ndLegerSelfId=n%d\n"+
				"dLegerPeers=n0-127.0.0.1:%d;n1-127.0.0.1:%d;n2-127.0.0.1:%d\nmasterAddress=127.0.0.1:%d",
			i, port, port+1, port+2, port+5))
	}
	return startCluster(t, files...)
}

// master returns the index of the broker that is master.
func (c *cluster) master() int {
	found := -1
	require.Eventually(c.t, func() bool {
		for i, b := range c.brokers {
			if b != nil && b.master.Load() != nil {
				found = i
				return true
			}
		}
		return false
	}, patience, 5*time.Millisecond)
	return found
}

// waitMaster blocks until the broker is master.
func (b *Broker) waitMaster(t testing.TB) {
	t.Helper()
	require.Eventually(t, func() bool { return b.master.Load() != nil }, patience, 5*time.Millisecond)
}

// mustSend sends a message to whichever broker is master.
func mustSend(t *testing.T, c *caller.Client, topic, body string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err := c.Send(ctx, topic, []byte(body), "")
	require.NoError(t, err, "message %s", body)
}

func (c *cluster) client() *caller.Client {
	small := caller.New(c.names.Addr())
	c.t.Cleanup(small.Close)
	return small
}

// TestNoMessageIsLostWhenTheMasterChanges: a producer and a consumer go on while the master is
// stopped twice.
func TestNoMessageIsLostWhenTheMasterChanges(t *testing.T) {
	t.Parallel()
	c := three(t)
	producer, consumer := c.client(), c.client()
	number := tier.Pick(60, 300)
	mustSend(t, producer, "orders", "0")

	var mu sync.Mutex
	got, last := map[string]int{}, map[int32]int64{}
	all := make(chan struct{}, 1)
	var consumers sync.WaitGroup
	t.Cleanup(consumers.Wait)
	consumers.Go(func() {
		err := consumer.Consume(t.Context(), "billing", "orders", func(m message.Message) {
			mu.Lock()
			defer mu.Unlock()
			got[string(m.Body)]++
			if before, ok := last[m.Queue]; ok && m.Offset != before+1 {
				t.Errorf("queue %d: offset %d comes after %d", m.Queue, m.Offset, before)
			}
			if last[m.Queue] = m.Offset; len(got) == number {
				select {
				case all <- struct{}{}:
				default:
				}
			}
		})
		if err != nil {
			t.Error(err)
		}
	})
	for i := 1; i < number; i++ {
		if i%(number/3) == 0 {
			master := c.master()
			c.stop(master, master+1)
			c.start(master, master+1)
		}
		mustSend(t, producer, "orders", fmt.Sprint(i))
	}
	select {
	case <-all:
	case <-time.After(patience):
		mu.Lock()
		t.Errorf("%d of %d messages came", len(got), number)
		mu.Unlock()
	}
}
