package table_test

import (
	"crypto/sha512"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// shard is a store with a table for each of many customers. Their names are long, and hardly compress.
type shard struct {
	t       *testing.T
	cluster *kvtest.Cluster
	storage archive.Storage
	names   []string
	last    map[string]int64
	// point is a time at which each table had drawn one ID.
	point time.Time
}

func newShard(t *testing.T, tables int, latency time.Duration, configure func(node int, o *kv.HostOptions)) *shard {
	s := &shard{t: t, storage: archive.Dir(t.TempDir()), last: map[string]int64{}}
	for i := range tables {
		s.names = append(s.names, fmt.Sprintf("%.60x/orders", sha512.Sum512(fmt.Append(nil, i))))
	}
	s.cluster = kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Latency: latency, Configure: func(i int, o *kv.HostOptions) {
		o.Archive = kv.ArchiveOptions{Storage: s.storage}
		if configure != nil {
			configure(i, o)
		}
	}})
	_, err := s.cluster.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "shard"})
	require.NoError(t, err)
	s.draw("shard", s.names)
	time.Sleep(time.Second)
	s.point = time.Now()
	time.Sleep(time.Second)
	return s
}

// draw does what NextID does, for many tables at once. It requires that no table is held, and no ID is repeated.
func (s *shard) draw(store string, names []string) {
	s.t.Helper()
	for names := range slices.Chunk(names, 500) {
		var draw model.Txn
		for _, name := range names {
			draw.Compares = append(draw.Compares, model.CreateRevision(tablecatalog.HoldKey(name)).Equals(0))
			draw.Success = append(draw.Success, model.Add(tablecatalog.CounterKey(name), 1))
		}
		drawn, err := s.cluster.Host(0).DB(store).Txn(s.t.Context(), draw)
		require.NoError(s.t, err)
		require.True(s.t, drawn.Succeeded, "a table is held")
		for i, name := range names {
			require.Greater(s.t, drawn.Results[i].Sum, s.last[name], name)
			s.last[name] = drawn.Results[i].Sum
		}
	}
}

// restore makes a dry run and then the real one, and requires that they agree.
func (s *shard) restore(r kv.GroupRestore) (kv.GroupInfo, error) {
	s.t.Helper()
	dry := r
	dry.DryRun = true
	_, foreseen := s.cluster.Host(0).RestoreGroup(s.t.Context(), dry)
	info, err := s.cluster.Host(0).RestoreGroup(s.t.Context(), r)
	require.Equal(s.t, err == nil, foreseen == nil, "the dry run returns %v, and the real one %v", foreseen, err)
	return info, err
}

func TestAStoreWithManyTablesGoesBackAndRepeatsNoID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 20_000, 0, nil)
		s.draw("shard", s.names)
		time.Sleep(5 * time.Second)

		opts := kv.RestoreArchiveOptions{Dir: t.TempDir(), Time: s.point, Rehearsal: true}
		_, err := kv.RestoreArchive(t.Context(), archive.New(s.storage, archive.Options{}), opts)
		require.NoError(t, err)
		whole, err := kv.OpenReadOnly(t.Context(), opts.Dir, kv.ReadOnlyOptions{Group: "shard"})
		require.NoError(t, err)
		defer whole.Close()
		for _, name := range s.names {
			counter, err := whole.Get(t.Context(), tablecatalog.CounterKey(name))
			require.NoError(t, err)
			require.Equal(t, strconv.FormatInt(s.last[name], 10), string(counter.Value))
		}

		_, err = s.cluster.Host(0).RestoreGroup(t.Context(), kv.GroupRestore{Name: "shard", Time: s.point, Replace: true})
		require.NoError(t, err)
		s.draw("shard", s.names)
		time.Sleep(5 * time.Second)
		_, err = s.cluster.Host(0).RestoreGroup(t.Context(), kv.GroupRestore{Name: "copy", From: "shard", Time: s.point})
		require.NoError(t, err)
		s.draw("copy", s.names)
	})
}

func TestTheHoldsOutlastASlowNetwork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 5000, 100*time.Millisecond, nil)
		// A full tenant in each transaction makes the holds take longer than their lease.
		for _, prefix := range "0123456789abcdef" {
			full := access.Quota{Prefix: []byte{byte(prefix), '0'}, MaxKeys: 1}
			_, err := s.cluster.Host(0).Store("shard").ChangeAccess(t.Context(), 0, access.SetQuota(full))
			require.NoError(t, err)
		}
		_, err := s.cluster.Host(0).RestoreGroup(t.Context(), kv.GroupRestore{Name: "shard", Time: s.point, Replace: true})
		require.NoError(t, err)
		s.draw("shard", s.names)
	})
}

// release012 announces the peer protocol of that release.
type release012 struct {
	transport.Transport
	transport.Querier
}

func (r release012) Start(h transport.Hello, handler transport.Handler) error {
	h.Protocol.Max = 13
	return r.Transport.Start(h, handler)
}

func TestBesideAnOlderNodeOnlyTheCountersThatHaveMovedAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1000, 0, func(node int, o *kv.HostOptions) {
			if node == 2 {
				o.Node.Transport = release012{o.Node.Transport, o.Node.Transport.(transport.Querier)}
			}
		})
		s.draw("shard", s.names[:100])
		replaced, err := s.restore(kv.GroupRestore{Name: "shard", Time: s.point, Replace: true})
		require.NoError(t, err)
		s.draw("shard", s.names[50:150])
		_, err = s.restore(kv.GroupRestore{Name: "shard", From: replaced.Restored.Replaced, Replace: true})
		require.NoError(t, err, "the way back must remove a hold from every table")
		s.draw("shard", s.names)

		time.Sleep(5 * time.Second)
		for _, r := range []kv.GroupRestore{{Name: "shard", Replace: true}, {Name: "copy", From: "shard"}} {
			r.Time = s.point
			_, err = s.restore(r)
			require.ErrorContains(t, err, "n3 runs an older release")
		}
		require.False(t, bridge.Node(s.cluster.Host(0).Node()).Loader.State().Uploaded, "n3 could not read the catalog")
	})
}

func TestAnOlderNodeThatMissesSuchARestoreReturnsOnlyUpgraded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		upgraded := false
		s := newShard(t, 1000, 0, func(node int, o *kv.HostOptions) {
			if node == 2 && !upgraded {
				o.Node.Transport = release012{o.Node.Transport, o.Node.Transport.(transport.Querier)}
			}
		})
		s.cluster.Crash(2)
		s.draw("shard", s.names)
		time.Sleep(time.Minute)
		_, err := s.restore(kv.GroupRestore{Name: "shard", Time: s.point, Replace: true})
		require.NoError(t, err, "a node that is down must not hold up a restore")

		s.cluster.Restart(2)
		time.Sleep(time.Minute)
		require.False(t, bridge.Node(s.cluster.Host(2).Node()).Loader.State().Uploaded, "it could not read that entry")
		require.Error(t, s.cluster.Host(2).Ready())
		s.cluster.Crash(2)

		upgraded = true
		s.cluster.Restart(2)
		time.Sleep(time.Minute)
		require.True(t, bridge.Node(s.cluster.Host(2).Node()).Loader.State().Uploaded)
		s.draw("shard", s.names)
	})
}

func TestADryRunFindsTheNodesThatLackTheArchive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, 0, func(node int, o *kv.HostOptions) {
			if node > 0 {
				o.Archive = kv.ArchiveOptions{}
			}
		})
		time.Sleep(time.Minute)
		_, err := s.restore(kv.GroupRestore{Name: "copy", From: "shard"})
		require.ErrorContains(t, err, "the node has no archive")
	})
}

func TestOneFullTenantLeavesNoOtherCounterUnheld(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, ctx := newBilling(t, "acme"), t.Context()
		full := table.New[int16, string]("full/orders")
		b.draw(b.host.DB("acme"), full)
		quota := access.Quota{Prefix: []byte("full/"), MaxKeys: 1}
		_, err := b.host.Store("acme").ChangeAccess(ctx, 0, access.SetQuota(quota))
		require.NoError(t, err)
		back, err := b.host.RestoreGroup(ctx, kv.GroupRestore{Name: "acme", Time: b.point, Replace: true})
		require.NoError(t, err)

		time.Sleep(10 * time.Second)
		id, err := strconv.ParseUint(strings.TrimPrefix(back.Restored.Replaced, "acme@"), 10, 64)
		require.NoError(t, err)
		c, err := archive.New(b.storage, archive.Options{}).Open(ctx)
		require.NoError(t, err)
		readers, err := c.Series[0].Read(ctx, archive.Target{Group: "acme", GroupID: raft.GroupID(id)})
		require.NoError(t, err)
		replaced, err := replay.FromArchive(ctx, readers[0])
		require.NoError(t, err)
		defer replaced.Close()
		require.NoError(t, replaced.Run(ctx, func(*ledger.Record) bool { return false }))
		read, err := replaced.ReadTxn(ctx, model.Do(model.Get(tablecatalog.HoldKey("invoices"))))
		require.NoError(t, err)
		require.True(t, read.Results[0].Found, "NextID could have run up to the swap")
	})
}
