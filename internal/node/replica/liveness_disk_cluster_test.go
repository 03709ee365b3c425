package replica_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
)

// startAppend makes an asynchronous Append of one entry.
func startAppend(g *replica.Group, o replica.AppendOptions, body []byte) (*request.Pending, error) {
	o.Async = true
	receipt, err := g.Append(context.Background(), o, body)
	return receipt.Pending, err
}

// hangingDisk is a disk whose flushes don't return while it hangs.
type hangingDisk struct {
	*disk.Disk
	mu   sync.Mutex
	hung chan struct{} // nil while it works; closed when it works again
}

func (d *hangingDisk) hang() (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	hung := make(chan struct{})
	d.hung = hung
	return sync.OnceFunc(func() {
		d.mu.Lock()
		d.hung = nil
		d.mu.Unlock()
		close(hung)
	})
}

func (d *hangingDisk) wait() {
	d.mu.Lock()
	hung := d.hung
	d.mu.Unlock()
	if hung != nil {
		<-hung
	}
}

func (d *hangingDisk) Create(name string) (fs.File, error) { return d.wrap(d.Disk.Create(name)) }

func (d *hangingDisk) Open(name string) (fs.File, error) { return d.wrap(d.Disk.Open(name)) }

func (d *hangingDisk) wrap(f fs.File, err error) (fs.File, error) {
	if err != nil {
		return nil, err
	}
	return hangingFile{f, d}, nil
}

type hangingFile struct {
	fs.File
	disk *hangingDisk
}

func (f hangingFile) Datasync() error {
	f.disk.wait()
	return f.File.Datasync()
}

// A leader whose flush does not return is succeeded, in every group of its node; when the disk
// answers again it follows.
func TestALeaderWhoseFlushHangsIsSucceeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
		disks := map[raft.NodeID]*hangingDisk{}
		for _, p := range c.Peers {
			disks[p.ID] = &hangingDisk{Disk: c.Disks[p.ID]}
			opts := c.Options(p.ID)
			opts.FS = disks[p.ID]
			c.StartWith(opts)
		}
		c.Propose("kv", "first")
		c.Propose("log", "first")
		leader := c.Leader("kv")
		id := leader.Role().Leader
		if c.Leader("log").Role().Leader != id {
			require.NoError(t, c.Leader("log").Transfer(clustertest.Context(t), id))
		}
		c.CaughtUp("kv")
		c.CaughtUp("log")
		release := disks[id].hang()
		defer release()
		p, err := startAppend(leader, replica.AppendOptions{}, []byte("second"))
		require.NoError(t, err)
		for _, group := range []string{"kv", "log"} {
			g := c.Nodes[id].Group(group)
			for s := g.Role(); s.Role == raft.Leader; {
				s, err = g.AwaitRole(clustertest.Context(t), s.Seq)
				require.NoError(t, err)
			}
		}
		c.Propose("kv", "third")
		release()
		_, err = p.Wait(clustertest.Context(t))
		if err != nil {
			require.ErrorAs(t, err, new(*raft.NotLeaderError))
		}
		c.CaughtUp("kv")
	})
}

// A leader whose disk alone is full is succeeded, and writes go on. It leads again when it has
// space, and not before.
func TestALeaderWhoseDiskIsFullIsSucceeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.LogGroup())
		c.StartAll()
		c.Propose("log", "first")
		ctx, full := clustertest.Context(t), c.Leader("log")
		id := full.Role().Leader
		c.Disks[id].SetCapacity(c.Disks[id].Used())
		for err := error(nil); err == nil; {
			_, err = full.Append(ctx, replica.AppendOptions{}, make([]byte, 8000))
		}
		for s := full.Role(); s.Role == raft.Leader; {
			var err error
			s, err = full.AwaitRole(ctx, s.Seq)
			require.NoError(t, err)
		}
		c.Propose("log", strings.Repeat("x", 8000))
		require.Error(t, c.Leader("log").Transfer(ctx, id))

		c.Disks[id].SetCapacity(0)
		for s := full.Role(); s.Role != raft.Leader; s = full.Role() {
			require.NoError(t, ctx.Err())
			_ = c.Leader("log").Transfer(ctx, id) // until it has seen the space
			time.Sleep(time.Millisecond)
		}
		c.CaughtUp("log")
	})
}
