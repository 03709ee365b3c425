package streams_test

import (
	"bytes"
	"context"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// streamCluster is three nodes with short logs. The stream "s" has streamMessages messages, which
// span many snapshots, and the log before them is trimmed.
type streamCluster struct {
	*kvtest.Cluster
	t     *testing.T
	ctx   context.Context
	disks map[int]hosttest.FaultyDisk
	dirs  map[int]string
}

const streamMessages = 80

func newStreamCluster(t *testing.T, engine kv.EngineKind) *streamCluster {
	c := &streamCluster{t: t, ctx: hosttest.Context(t), disks: map[int]hosttest.FaultyDisk{}, dirs: map[int]string{}}
	c.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Engine: engine, Seed: 1, Configure: func(i int, opts *kv.HostOptions) {
		c.disks[i], c.dirs[i] = opts.Node.FS.(hosttest.FaultyDisk), opts.Node.Dir
		g := &opts.Groups[0]
		g.SegmentSize, g.ImageEveryEntries, g.KeepBytes, g.TailBytes = 1<<16, 20, 1, 1
	}})
	c.SetLeader(0)
	for range 40 {
		_, err := c.Store(0).Put(c.ctx, b("key"), hosttest.MessageBody(-1))
		require.NoError(t, err)
	}
	for i := range streamMessages {
		_, err := c.Store(0).Stream("s").Append(c.ctx, hosttest.MessageBody(i))
		require.NoError(t, err)
		if i%20 == 19 { // Retention removes together what was indexed together.
			time.Sleep(3 * time.Second)
		}
	}
	require.Greater(t, c.Host(0).Group("kv").First(), kv.Index(20))
	return c
}

func (c *streamCluster) requireMessages(node int) {
	c.t.Helper()
	page, err := c.Store(node).Stream("s").Read(c.ctx, kv.StreamReadOptions{Level: kv.Local})
	require.NoError(c.t, err)
	require.Len(c.t, page.Messages, streamMessages)
	for i, m := range page.Messages {
		require.Equal(c.t, hosttest.MessageBody(i), m.Body)
	}
}

func TestANewMemberFetchesTheMessages(t *testing.T) {
	for _, engine := range hosttest.Engines {
		synctest.Test(t, func(t *testing.T) {
			c := newStreamCluster(t, engine)
			added := c.Add()
			time.Sleep(time.Second)
			c.requireMessages(added)
			c.Crash(added)
			c.Restart(added)
			time.Sleep(3 * time.Second)
			c.requireMessages(added)
		})
	}
}

// flip damages the first occurrence of some bytes in the files at or below a name.
func flip(d hosttest.FaultyDisk, name string, content []byte) bool {
	if children, err := d.List(name); err == nil {
		for _, child := range children {
			if flip(d, path.Join(name, child), content) {
				return true
			}
		}
		return false
	}
	size, _ := d.Stat(name)
	stored, _ := d.Durable(name, 0, size)
	at := bytes.Index(stored, content)
	return at >= 0 && d.Flip(name, int64(at), 1) == nil
}

func TestADamagedMessageIsReadFromAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStreamCluster(t, kv.BTree)
		require.True(t, flip(c.disks[1], path.Join(c.dirs[1], "groups"), hosttest.MessageBody(7)))
		c.requireMessages(1)
		time.Sleep(5 * time.Second)
		require.True(t, flip(c.disks[1], path.Join(c.dirs[1], "groups"), hosttest.MessageBody(7)),
			"the read has started a repair")
	})
}

func TestStreamsThatFillEveryDiskCanBeShortened(t *testing.T) {
	for name, free := range map[string]func(*streamCluster) error{
		"delete":          func(c *streamCluster) error { return c.Store(1).Stream("s").Delete(c.ctx) },
		"delete remotely": func(c *streamCluster) error { return c.Client().Stream("s").Delete(c.ctx) },
		"by size": func(c *streamCluster) error {
			return c.Store(0).Stream("s").SetRetention(c.ctx, kv.Retention{KeepBytes: 1})
		},
		"by age": func(c *streamCluster) error {
			return c.Store(0).Stream("s").SetRetention(c.ctx, kv.Retention{KeepFor: time.Second})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newStreamCluster(t, kv.BTree)
				c.ctx = t.Context()
				for i := range c.Size() {
					c.disks[i].SetCapacity(c.disks[i].Used())
				}
				for _, body := range [][]byte{hosttest.MessageBody(0), nil} {
					var err error
					for err == nil {
						time.Sleep(time.Second)
						_, err = c.Store(0).Put(c.ctx, b("key"), body)
					}
					require.ErrorIs(t, err, kv.ErrDiskFull)
				}
				c.requireMessages(1)
				for range 100 { // what frees nothing must not use up the space for what does
					for _, op := range []kv.Op{
						kv.SetRetention("s", kv.Retention{}), kv.SetRetention("new", kv.Retention{KeepBytes: 1}),
						kv.DeleteStream("missing"),
					} {
						_, err := c.Store(0).Txn(c.ctx, kv.Do(op))
						require.ErrorIs(t, err, kv.ErrDiskFull)
					}
				}
				require.NoError(t, free(c))
				time.Sleep(time.Minute)
				_, err := c.Store(0).Put(c.ctx, b("key"), hosttest.MessageBody(0))
				require.NoError(t, err)
			})
		})
	}
}

func TestAWaitForManyStreamsOutlastsASnapshotAndEndsWithTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStreamCluster(t, kv.BTree)
		store := c.Store(2)
		var result kv.StreamWaitResult
		ended := make(chan error, 1)
		begin := func(cursors ...kv.StreamCursor) {
			go func() {
				var err error
				result, err = store.WaitStreams(t.Context(), kv.StreamWaitOptions{Cursors: cursors, Wait: time.Hour})
				ended <- err
			}()
			time.Sleep(time.Second)
		}
		begin(kv.StreamCursor{Stream: "idle"}, kv.StreamCursor{Stream: "late"})
		c.Isolate(2)
		missed := c.Host(2).Group("kv").Applied() + 5
		require.NoError(t, c.Store(0).Stream("s").Delete(c.ctx))
		for c.Host(0).Group("kv").First() <= missed {
			_, err := c.Store(0).Put(t.Context(), b("key"), hosttest.MessageBody(-1))
			require.NoError(t, err)
			time.Sleep(200 * time.Millisecond)
		}
		c.Heal()
		time.Sleep(10 * time.Second)
		require.Empty(t, ended)
		_, err := c.Store(0).Stream("late").Append(t.Context(), nil)
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.Len(t, ended, 1)
		require.NoError(t, <-ended)
		require.Equal(t, []int{1}, result.Ready)

		begin(kv.StreamCursor{Stream: "idle"})
		c.Stop(2)
		require.ErrorIs(t, <-ended, kv.ErrClosed)
	})
}
