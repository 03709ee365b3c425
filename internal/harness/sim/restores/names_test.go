package restores

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// These runs take a restored group's name in other ways than with Host.CreateGroup on a founder.

// restoreUntilCatalog loses all disks, and cuts the founder off before it has recorded a group in the new catalog.
// It returns the second node, once that has had the time to record its own.
func (r *run) restoreUntilCatalog() *kv.Host {
	r.awaitBackup(r.allGroups()...)
	for _, m := range r.nodes {
		r.crash(m)
		r.cluster.Wipe(m.index)
	}
	for _, m := range r.nodes {
		r.start(m)
	}
	hasCatalog := func(i int) bool { return bridge.Node(r.cluster.Host(i).Node()).Harness().CatalogReplica() != nil }
	for began := time.Now(); !hasCatalog(1) || !hasCatalog(2); time.Sleep(time.Millisecond) {
		require.Less(r.t, time.Since(began), patience)
	}
	r.cluster.Isolate(0)
	time.Sleep(10 * time.Second)
	h := r.cluster.Host(1)
	require.EqualValues(r.t, "n1", bridge.Node(h.Node()).Loader.State().Unlisted())
	return h
}

func TestANodeThatJoinsARestoreTakesNoName(t *testing.T) {
	r := newRun(1)
	r.simulate(t, fourNodes, func() {
		r.reconfigure = func(i int, opts *kv.HostOptions) { opts.Archive.RestoreIfEmpty = i < founders }
		r.restoreUntilCatalog()
		h := r.cluster.Host(founders)
		require.NotEmpty(r.t, bridge.Node(h.Node()).Loader.State().Nodes, "the node has joined")
		ctx, cancel := context.WithTimeout(r.ctx, 10*time.Second)
		defer cancel()
		_, err := h.CreateGroup(ctx, kv.NewGroup{Name: "acme"})
		require.ErrorIs(r.t, err, kv.ErrNoCatalog)
		r.cluster.Heal()
		r.checkRecovery()
	})
}

func TestSettingsTakeNoNameFromARestore(t *testing.T) {
	r := newRun(1)
	r.simulate(t, fourNodes, func() {
		r.reconfigure = func(i int, opts *kv.HostOptions) {
			if i == 1 {
				opts.Groups = append(opts.Groups, kv.StoreGroup(7, "acme"))
			}
		}
		r.setOthersArchive(failingReads) // Otherwise they would record the postponed groups.
		h := r.restoreUntilCatalog()
		r.setOthersArchive(working)
		r.cluster.Heal()
		r.await(noService, "waiting for the record", func(context.Context) error {
			if bridge.Node(h.Node()).Loader.State().Named("acme") == nil {
				return errors.New("the catalog lacks the store")
			}
			return nil
		})
		require.EqualValues(r.t, r.know(r.allGroups()[0]).id, bridge.Node(h.Node()).Loader.State().Named("acme").ID)
		require.ErrorContains(r.t, h.Group("acme").Starting(), "remove it from the settings")
	})
}

// A founder of release 0.11 is listed without reading the archive, and creates a group although another is unlisted.
func TestATakenNameIsReportedUntilItIsDropped(t *testing.T) {
	for _, name := range []string{"acme", "everywhere"} { // The founder loads only the second itself.
		t.Run(name, func(t *testing.T) {
			r := newRun(1)
			r.simulate(t, fourNodes, func() {
				r.createTenant(kv.NewGroup{Name: "everywhere"}, 3, 16)
				r.setOthersArchive(failingReads) // Otherwise they would record the postponed groups.
				h := r.restoreUntilCatalog()
				own := bridge.Node(h.Node()).Harness().CatalogReplica()
				listed, _ := catalog.Entry([]catalog.Command{{Listed: "n2"}}, own.MaxBody())
				_, err := own.Append(r.ctx, replica.AppendOptions{Forward: true}, listed)
				require.NoError(r.t, err)
				time.Sleep(time.Second)
				_, err = bridge.Node(h.Node()).Harness().CreateGroup(node.NewGroup{Name: name, SegmentSize: segmentSize})
				require.NoError(r.t, err)
				time.Sleep(time.Second)
				r.setOthersArchive(working)
				r.cluster.Heal()
				r.await(noService, "waiting for the report", func(context.Context) error {
					if !strings.Contains(r.describe(), `"`+name+`" has taken its place; drop that group`) {
						return errors.New("no node reports the name")
					}
					return nil
				})
				time.Sleep(time.Minute) // The backups must keep the archived group.
				r.await(noService, "dropping "+name, func(ctx context.Context) error { return h.DropGroup(ctx, name) })
				r.checkRecovery()
			})
		})
	}
}
