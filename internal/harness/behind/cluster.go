package behind

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// Cluster is three nodes, with the means to disturb node 0.
type Cluster struct {
	*kvtest.Cluster

	t    *testing.T
	disk faultyDisk
	// flushes blocks the disk of node 0, and appends drops the entries that are sent to it.
	flushes, appends gate
	// thaw is set while its state machine is frozen.
	thaw atomic.Pointer[func()]
}

// faultyDisk is the part of disk.Disk that faults use.
type faultyDisk interface {
	SetCapacity(bytes uint64)
	Inject(disk.Fault) (remove func())
	ClearFaults()
}

// Start starts a cluster in which the given node leads both groups. Outside a bubble it runs in
// real time.
func Start(t *testing.T, leader int) *Cluster {
	c := &Cluster{t: t}
	c.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Configure: c.configure})
	t.Cleanup(c.Repair)
	c.SetLeader(leader)
	c.Write("start")
	return c
}

func (c *Cluster) configure(i int, opts *kv.HostOptions) {
	for g := range opts.Groups {
		opts.Groups[g].SegmentSize = 1 << 16
	}
	opts.Node.Transport = lossyTransport{opts.Node.Transport.(*transport.TCP), &c.appends}
	if i == 0 {
		c.disk = opts.Node.FS.(faultyDisk)
		// The flush stalls in the hook that ends it. In the disk it would hold a mutex, and the time of
		// a bubble stops while a goroutine waits for one.
		opts.Node.Hooks.Flushed = func(node.GroupID, int, time.Duration) { c.flushes.pass() }
	}
}

// Write puts a key into the store and appends it to the log, through the second node. It waits for
// a change of leader if necessary, so the key may be written more than once.
func (c *Cluster) Write(key string) { c.write(key, nil) }

func (c *Cluster) write(key string, padding []byte) {
	c.untilDone(func(ctx context.Context) error {
		_, err := c.Store(1).Put(ctx, []byte(key), padding)
		return err
	})
	c.untilDone(func(ctx context.Context) error {
		_, err := c.Log(1).Append(ctx, append([]byte(key), padding...))
		return err
	})
}

func (c *Cluster) untilDone(do func(context.Context) error) {
	for attempt := 0; ; attempt++ {
		ctx, cancel := context.WithTimeout(c.t.Context(), 500*time.Millisecond)
		err := do(ctx)
		if err == nil {
			cancel()
			return
		}
		<-ctx.Done()
		cancel()
		require.Less(c.t, attempt, 50, "the healthy nodes take no writes: %v", err)
	}
}
