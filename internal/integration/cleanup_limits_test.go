package integration_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/undo"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// measuringEngine looks empty, as Pebble does after a start.
type measuringEngine struct {
	*btree.Engine
	measured atomic.Bool
}

func (e *measuringEngine) Size() (bytes uint64, settled bool) { return 0, e.measured.Load() }

type measuringFactory struct {
	statemachine.Factory
	engine *measuringEngine
}

func (f measuringFactory) Open(statemachine.Place) (statemachine.Machine, error) {
	return kvmachine.NewMachine(f.engine), nil
}

func newAgingStore(t *testing.T, configure func(*kv.HostOptions)) *agingStore {
	s := &agingStore{t: t}
	s.Cluster = kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) {
		o.Node.Clock = skippingClock{o.Node.Clock, &s.skipped}
		o.Groups[0].KeepBytes = 0
		o.Groups[0].ImageEveryBytes = 0
		configure(o)
	}})
	return s
}

func TestAStoreIsNotTakenForSmallBeforeItIsMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		engine := &measuringEngine{Engine: btree.New()}
		factory, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
		require.NoError(t, err)
		s := newAgingStore(t, func(o *kv.HostOptions) {
			o.Groups = append(o.Groups, kv.MachineGroup(9, "measuring", measuringFactory{factory, engine}))
		})
		g := s.Host(s.LeaderOf("measuring")).Group("measuring")
		db, err := kv.Attach(g)
		require.NoError(t, err)
		defer db.Close()
		_, err = db.Put(t.Context(), []byte("key"), nil)
		require.NoError(t, err)
		s.passHours(72)
		require.EqualValues(t, 1, g.First())
		engine.measured.Store(true)
		s.passHours(72)
		require.Greater(t, g.First(), node.Index(1))
	})
}

func TestTheLogDatesAllOfALongHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newAgingStore(t, func(o *kv.HostOptions) { o.Groups[0].KeepHistory = 96 * time.Hour })
		written, g := s.overwrite(nil), s.db().Group()
		s.passHours(90)
		require.EqualValues(t, 1, g.First(), "an undo to a time needs the log")
		s.passHours(2 * 96)
		require.Greater(t, g.First(), written)
	})
}

func TestUndoFindsAnyTimeOfAnEndlessHistory(t *testing.T) {
	for name, configured := range map[string]time.Duration{"by the option": -1, "by a call": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newAgingStore(t, func(o *kv.HostOptions) { o.Groups[0].KeepHistory = configured })
				db := s.db()
				if configured == 0 {
					go func() { _ = db.KeepHistory(t.Context(), -1, 0) }()
				}
				s.overwrite(nil)
				time.Sleep(time.Second)
				opts := undo.Options{Prefix: []byte("added/"), Time: time.Now(), DryRun: true}
				time.Sleep(time.Second)
				for day := range 5 {
					_, err := db.Put(t.Context(), append([]byte("added/"), byte(day)), nil)
					require.NoError(t, err)
					s.passHours(24)
				}
				result, err := undo.Prefix(t.Context(), db, opts)
				require.NoError(t, err)
				require.EqualValues(t, 5, result.Keys[undo.Delete])
			})
		})
	}
}

func TestAnArchiveLimitsTheLogOfAnEndlessHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newAgingStore(t, func(o *kv.HostOptions) {
			o.Groups[0].KeepHistory = -1
			o.Archive = kv.ArchiveOptions{Storage: archive.Dir(t.TempDir()), Keep: 2 * time.Minute}
		})
		written := s.overwrite(nil)
		time.Sleep(2 * time.Minute)
		require.Greater(t, s.db().Group().First(), written, "erasure relies on this trim")
	})
}
