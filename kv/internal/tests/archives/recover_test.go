package archives_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// survivorOptions are those of a node with real files.
func survivorOptions(dir string, engine kv.EngineKind) kv.Options {
	return kv.Options{Dir: dir, Engine: engine, Logger: hosttest.Quiet}
}

func TestARecoveredStoreKeepsItsDataAndMovesItsRevisionsOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, ctx, root := transport.NewNetwork(), hosttest.Context(t), t.TempDir()
		options := func(id kv.NodeID) kv.Options {
			opts := survivorOptions(filepath.Join(root, string(id)), kv.BTree)
			opts.Node, opts.AllowJoin, opts.NodeOptions.Transport = id, true, network.Transport(id)
			for _, peer := range []kv.NodeID{"n1", "n2", "n3"} {
				opts.Peers = append(opts.Peers, kv.Peer{ID: peer, Address: "memory:" + string(peer)})
			}
			return opts
		}
		n1 := hosttest.OpenWith(t, options("n1"))
		n2 := hosttest.OpenWith(t, options("n2"))
		n3 := hosttest.OpenWith(t, options("n3"))
		hosttest.Put(t, n1, "kept")
		_, err := n1.Stream("events").Append(ctx, []byte("first"))
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.NoError(t, n1.Close())
		seen := hosttest.Put(t, n2, "lost")
		require.NoError(t, n2.Close())
		require.NoError(t, n3.Close())

		report, err := kv.Recover(ctx, kv.RecoverOptions{Dir: options("n1").Dir})
		require.NoError(t, err)
		require.Equal(t, []kv.NodeID{"n2", "n3"}, report.Groups[0].Missing)
		n1 = hosttest.OpenWith(t, options("n1"))
		require.Greater(t, hosttest.Put(t, n1, "new"), seen)
		_, err = n1.GetWith(ctx, []byte("kept"), kv.GetOptions{Revision: seen})
		require.ErrorIs(t, err, kv.ErrCompacted)

		fresh := options("n2")
		fresh.Dir, fresh.Peers, fresh.Seeds = t.TempDir(), nil, []string{"memory:n1"}
		n2 = hosttest.OpenWith(t, fresh)
		require.NoError(t, n2.Host().WaitJoined(ctx))
		_, err = n2.Get(ctx, []byte("kept"))
		require.NoError(t, err)
		_, err = n2.Get(ctx, []byte("lost"))
		require.ErrorIs(t, err, kv.ErrNotFound)
		offset, err := n2.Stream("events").Append(ctx, []byte("second"))
		require.NoError(t, err)
		require.EqualValues(t, 1, offset)
	})
}

// After a minimum has put the revisions ahead of the clock, the lost nodes may again have been ahead.
func TestARecoveryPassesRevisionsThatAreAheadOfTheClock(t *testing.T) {
	for _, every := range []uint64{0, 3} { // the revision is in the log, or in a snapshot
		synctest.Test(t, func(t *testing.T) {
			const minimum = 5_000_000_000_000_000
			opts, ctx := survivorOptions(t.TempDir(), kv.BTree), hosttest.Context(t)
			opts.GroupOptions.ImageEveryEntries = every
			first := hosttest.OpenWith(t, opts)
			hosttest.Put(t, first, "a")
			require.NoError(t, first.Close())
			_, err := kv.Recover(ctx, kv.RecoverOptions{Dir: opts.Dir, MinRevision: minimum})
			require.NoError(t, err)
			s, last := hosttest.OpenWith(t, opts), kv.Revision(0)
			for range 10 {
				last = hosttest.Put(t, s, "a")
				time.Sleep(100 * time.Millisecond)
			}
			require.EqualValues(t, minimum+10, last)
			require.NoError(t, s.Close())

			time.Sleep(time.Second)
			_, err = kv.Recover(ctx, kv.RecoverOptions{Dir: opts.Dir})
			require.NoError(t, err)
			require.Greater(t, hosttest.Put(t, hosttest.OpenWith(t, opts), "a"), last+1_000_000)
		})
	}
}

// The state would pass for one that has applied the timeline's first entries.
func TestARecoveryDropsAnEngineThatIsAheadOnlyWithConsent(t *testing.T) {
	t.Parallel()
	opts, ctx, older := survivorOptions(t.TempDir(), kv.Pebble), hosttest.Context(t), t.TempDir()
	s := hosttest.OpenWith(t, opts)
	hosttest.Put(t, s, "kept")
	require.NoError(t, s.Close())
	groups := filepath.Join(opts.Dir, "groups")
	require.NoError(t, os.CopyFS(older, os.DirFS(groups)))
	s = hosttest.OpenWith(t, opts)
	seen := hosttest.Put(t, s, "only in the engine")
	require.NoError(t, s.Close())
	require.NoError(t, os.RemoveAll(groups))
	require.NoError(t, os.CopyFS(groups, os.DirFS(older)))

	_, err := kv.Recover(ctx, kv.RecoverOptions{Dir: opts.Dir})
	require.ErrorIs(t, err, node.ErrDamageNotAccepted)
	require.ErrorContains(t, err, "is the only copy")
	_, err = kv.Recover(ctx, kv.RecoverOptions{Dir: opts.Dir, AcceptDamage: true})
	require.NoError(t, err)
	s = hosttest.OpenWith(t, opts)
	require.Greater(t, hosttest.Put(t, s, "new"), seen+1000)
	_, err = s.Get(ctx, []byte("kept"))
	require.NoError(t, err)
	_, err = s.Get(ctx, []byte("only in the engine"))
	require.ErrorIs(t, err, kv.ErrNotFound)
}

// transcript is a state machine that keeps its entries.
type transcript struct{ bytes.Buffer }

func (m *transcript) Apply(e fsm.Entry) ([]byte, error) {
	_, err := fmt.Fprintf(m, "%s.", e.Body)
	return nil, err
}

func (m *transcript) Snapshot(w io.Writer) error {
	_, err := w.Write(m.Bytes())
	return err
}

func (m *transcript) Restore(r io.Reader) error {
	_, err := m.ReadFrom(r)
	return err
}

func transcriptGroup(id node.GroupID) kv.GroupOptions {
	return kv.MachineGroup(id, "own", fsm.Factory(func() *transcript { return new(transcript) }))
}

func TestARecoveryGivesNoStoreCommandToAnotherMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts, ctx := survivorOptions(t.TempDir(), kv.BTree), hosttest.Context(t)
		opts.Groups = []kv.GroupOptions{transcriptGroup(2)}
		propose := func(body string) (state string) {
			s := hosttest.OpenWith(t, opts)
			hosttest.Put(t, s, "a")
			own, err := fsm.Attach[*transcript](s.Host().Group("own"))
			require.NoError(t, err)
			_, err = own.Propose(ctx, []byte(body))
			require.NoError(t, err)
			require.NoError(t, own.Read(ctx, func(m *transcript) error { state = m.String(); return nil }))
			require.NoError(t, s.Close())
			return state
		}
		propose("before")
		_, err := kv.Recover(ctx, kv.RecoverOptions{Dir: opts.Dir})
		require.ErrorContains(t, err, `group "own": its data is not that of a store`)
		_, err = kv.Recover(ctx, kv.RecoverOptions{Dir: opts.Dir, Machines: []string{"own", "kv"}})
		require.ErrorContains(t, err, `group "kv": it is a store`)
		_, err = kv.Recover(ctx, kv.RecoverOptions{Dir: opts.Dir, Machines: []string{"own"}})
		require.NoError(t, err)
		require.Equal(t, "before.after.", propose("after"))
	})
}
