package kvtest_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/vfs"
)

var key = []byte("k")

func put(t *testing.T, s *kv.Store, value string) {
	t.Helper()
	_, err := s.Put(t.Context(), key, []byte(value))
	require.NoError(t, err)
}

func requireValue(t *testing.T, s *kv.Store, value string) {
	t.Helper()
	item, err := s.Get(t.Context(), key)
	require.NoError(t, err)
	require.Equal(t, value, string(item.Value))
}

func TestANewClusterWaitsForNoElectionTimeout(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			c := kvtest.New(t, nodes)
			require.Less(t, time.Since(began), 500*time.Millisecond, "the default election timeout")
			require.Equal(t, nodes, c.Size())
			require.Zero(t, c.Leader())
			require.Zero(t, c.LeaderOf("log"))
		})
	}
}

func TestLeaderIsNeverAnIsolatedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		c.Isolate(0)
		put(t, c.Store(c.Leader()), "new")
		require.NotZero(t, c.LeaderOf("log"))
		c.Heal()
		c.SetLeader(0)
		require.Zero(t, c.Leader())
		requireValue(t, c.Store(0), "new")
	})
}

func TestAcknowledgedWritesSurviveOnBothEngines(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewWith(t, 3, kvtest.Options{Engine: engine})
				require.Equal(t, engine, c.Host(0).Groups()[0].Engine)
				for round, end := range []func(int){c.Stop, c.Crash, c.Stop} {
					put(t, c.Store(c.Leader()), fmt.Sprint(round))
					appended, err := c.Log(c.LeaderOf("log")).Append(t.Context(), key)
					require.NoError(t, err)
					for i := range 3 {
						end(i)
					}
					_, err = c.Store(0).Get(t.Context(), key)
					require.Error(t, err, "a node that is down has a closed store")
					for i := range 3 {
						c.Restart(i)
					}
					requireValue(t, c.Store(1), fmt.Sprint(round))
					require.NoError(t, c.Host(1).Group("log").WaitApplied(t.Context(), appended.Index))
				}
			})
			require.NoDirExists(t, "data")
		})
	}
}

func TestOnlyACrashLosesUnflushedWrites(t *testing.T) {
	survives := func(seed uint64, end func(*kvtest.Cluster, int)) (survived bool) {
		synctest.Test(t, func(t *testing.T) {
			var disk vfs.FS
			c := kvtest.NewWith(t, 1, kvtest.Options{Seed: seed,
				Configure: func(_ int, opts *kv.HostOptions) { disk = opts.Node.FS }})
			_, err := disk.Create("unflushed")
			require.NoError(t, err)
			end(c, 0)
			c.Restart(0)
			_, err = disk.Stat("unflushed")
			survived = err == nil
		})
		return survived
	}
	lost := 0
	for seed := uint64(1); seed <= 12; seed++ {
		require.True(t, survives(seed, (*kvtest.Cluster).Stop))
		if !survives(seed, (*kvtest.Cluster).Crash) {
			lost++
		}
	}
	require.Positive(t, lost)
}

func TestAFullDiskRefusesWritesUntilItIsFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		put(t, c.Store(0), "before")
		c.FillDisk(0)
		tryPut := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := c.Store(0).Put(ctx, []byte("other"), nil)
			return err
		}
		require.Error(t, tryPut())
		require.ErrorIs(t, tryPut(), kv.ErrDiskFull)
		c.Restart(0)
		require.Error(t, tryPut())
		c.FreeDisk(0)
		time.Sleep(5 * time.Second) // until the node has noticed
		requireValue(t, c.Store(0), "before")
		put(t, c.Store(0), "after")
	})
}

func TestAnAddedNodeVotesInEveryGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		put(t, c.Store(0), "old")
		require.Equal(t, 1, c.Add())
		require.Equal(t, 2, c.Add())
		c.Restart(2)
		c.Crash(0)
		require.NotZero(t, c.LeaderOf("log"))
		requireValue(t, c.Store(2), "old")
		_, err := c.Client().Put(t.Context(), key, nil)
		require.NoError(t, err)
	})
}

// A workload may use every node that Size counts, also while Add is starting one.
func TestSizeCountsOnlyNodesThatHaveAHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *kvtest.Cluster
		c = kvtest.NewWith(t, 1, kvtest.Options{Configure: func(i int, _ *kv.HostOptions) {
			if i == 1 {
				require.NotNil(t, c.Host(c.Size()-1))
			}
		}})
		c.Add()
		require.Equal(t, 2, c.Size())
	})
}

func TestAPortOfTheTestSharesTheFateOfItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		port, link := c.Listen(0, 80), c.Link()
		link.Block(0)
		time.AfterFunc(time.Second, link.Heal)
		began := time.Now()
		conn, err := link.Dial(t.Context(), port.Addr().String())
		require.NoError(t, err)
		require.Equal(t, time.Second, time.Since(began))
		_, err = port.Accept()
		require.NoError(t, err)

		c.Crash(0)
		_, err = conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		_, err = link.Dial(t.Context(), port.Addr().String())
		require.ErrorContains(t, err, "refused")
	})
}

// recorder collects the log of a test, and turns Fatalf into a panic.
type recorder struct {
	testing.TB
	lines []string
}

func (r *recorder) Logf(format string, args ...any) {
	r.lines = append(r.lines, fmt.Sprintf(format, args...))
}

func (r *recorder) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

func TestTheSeedRepeatsTheFaults(t *testing.T) {
	faults := func(seed string) (log string) {
		t.Setenv("KVTEST_SEED", seed)
		synctest.Test(t, func(t *testing.T) {
			r := &recorder{TB: t}
			kvtest.New(r, 1).RunFaults(10 * time.Second)
			require.Contains(t, r.lines[0], "KVTEST_SEED="+seed)
			// Whether the node leads at that moment also depends on the scheduler.
			log = strings.ReplaceAll(strings.Join(r.lines[1:], "\n"), ", the leader,", "")
		})
		return log
	}
	first := faults("7")
	require.Equal(t, first, faults("7"))
	require.NotEqual(t, first, faults("8"))
}

func TestMistakesFailTheTestWithTheirCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fails := func(want string, do func(testing.TB)) {
			defer func() { require.Contains(t, recover(), want) }()
			do(&recorder{TB: t})
		}
		fails("at least 1 node", func(t testing.TB) { kvtest.New(t, 0) })
		fails(`unknown engine "rocks"`, func(t testing.TB) { kvtest.NewWith(t, 3, kvtest.Options{Engine: "rocks"}) })
		fails("no node 3", func(t testing.TB) { kvtest.New(t, 1).Crash(3) })
		fails(`no group "x"`, func(t testing.TB) { kvtest.New(t, 1).LeaderOf("x") })
		fails("n1:7411 is in use", func(t testing.TB) { kvtest.New(t, 1).Listen(0, 7411) })
		fails("is a majority running", func(t testing.TB) {
			c := kvtest.New(t, 1)
			c.Stop(0)
			c.Leader()
		})
	})
}

func TestAFullDiskKeepsPebbleFromFlushing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Engine: kv.Pebble})
		for i, interrupt := range []func(int){func(int) {}, c.Stop, c.Crash} {
			put(t, c.Store(0), fmt.Sprint(i))
			synctest.Wait()
			c.FillDisk(0)
			require.ErrorIs(t, c.Host(0).Group("kv").Machine().Flush(), syscall.ENOSPC)
			time.Sleep(3 * time.Second)
			interrupt(0)
			c.FreeDisk(0)
			c.Restart(0)
			requireValue(t, c.Store(0), fmt.Sprint(i))
		}
	})
}

func TestAClusterLeavesARealDataDirectoryAlone(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("data", 0o700))
	synctest.Test(t, func(t *testing.T) {
		put(t, kvtest.New(t, 1).Store(0), "value")
		time.Sleep(3 * time.Second)
	})
	files, err := os.ReadDir("data")
	require.NoError(t, err)
	require.Empty(t, files)
}

func TestPebbleStaysInMemoryWithAWrappedFS(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	synctest.Test(t, func(t *testing.T) {
		wrap := func(_ int, opts *kv.HostOptions) { opts.Node.FS = struct{ vfs.FS }{opts.Node.FS} }
		c := kvtest.NewWith(t, 1, kvtest.Options{Engine: kv.Pebble, Configure: wrap})
		put(t, c.Store(0), "before")
		c.Crash(0)
		c.Restart(0)
		put(t, c.Store(0), "after")
	})
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, files)
}

func TestPebbleUsesRealFilesWithAWrapperOfThem(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Engine: kv.Pebble, Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.Dir = dir
			opts.Node.FS = struct{ vfs.FS }{fs.OS}
		}})
		put(t, c.Store(0), "value")
	})
	files, err := os.ReadDir(filepath.Join(dir, datadir.EnginesDir))
	require.NoError(t, err)
	require.NotEmpty(t, files)
}

func TestAHostsOptionsHaveTheTestsOwnWrappers(t *testing.T) {
	type disk struct{ vfs.FS }
	type clock struct{ node.Clock }
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.FS = disk{opts.Node.FS}
			opts.Node.Clock = clock{opts.Node.Clock}
		}})
		require.IsType(t, disk{}, c.Host(0).Options().Node.FS)
		require.IsType(t, clock{}, c.Host(0).Options().Node.Clock)
	})
}
