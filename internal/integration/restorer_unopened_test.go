package integration_test

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
)

var (
	errBadSector = errors.New("a bad sector")
	replicaID    = regexp.MustCompile(`[0-9a-f]{16}`)
)

// openFault keeps groups from opening on all nodes, once those have loaded them.
type openFault struct {
	// step is "begin" for the move out of the loaded directory, "move" for the one into place, or "read".
	step string
	// after is the ID of the last sound group, or 0. The next one fails, and with all set, so do the later ones.
	after, victim atomic.Uint64
	all           atomic.Bool
}

func (f *openFault) configure(_ int, o *kv.HostOptions) { o.Node.FS = unopenable{o.Node.FS, f} }

func (f *openFault) strikes(step, name string) bool {
	id, _ := strconv.ParseUint(replicaID.FindString(name), 16, 64)
	if after := f.after.Load(); step != f.step || after == 0 || id <= after {
		return false
	}
	f.victim.CompareAndSwap(0, id)
	return f.all.Load() || f.victim.Load() == id
}

type unopenable struct {
	fs.FS
	fault *openFault
}

func (u unopenable) Rename(from, to string) error {
	begins := strings.Contains(from, "/loaded-") && !strings.Contains(to, "/load")
	moves := strings.Contains(from, datadir.StagingDir) && strings.Contains(to, datadir.GroupsDir)
	if (begins && u.fault.strikes("begin", from)) || (moves && u.fault.strikes("move", to)) {
		return errBadSector
	}
	return u.FS.Rename(from, to)
}

func (u unopenable) Open(name string) (fs.File, error) {
	inPlace := strings.Contains(name, datadir.GroupsDir) && !strings.Contains(name, datadir.StagingDir)
	if inPlace && u.fault.strikes("read", name) {
		return nil, errBadSector
	}
	return u.FS.Open(name)
}

func wayBackTo(g kv.GroupInfo) kv.GroupRestore {
	return kv.GroupRestore{Name: g.Name, From: fmt.Sprint(g.Name, "@", g.ID), Replace: true}
}

func TestAStoreComesBackIfItsReplacementNeverOpens(t *testing.T) {
	for _, step := range []string{"begin", "move", "read"} {
		t.Run(step, func(t *testing.T) {
			fault := &openFault{step: step}
			withCluster(t, 4, fault.configure, func(c *cluster) {
				original, back := c.makeMistake()
				fault.after.Store(original.ID)
				caller := c.outsider("acme")
				_, err := c.Host(caller).RestoreGroup(c.ctx, back)
				require.ErrorContains(t, err, errBadSector.Error())
				require.ErrorContains(t, err, "is back with all its writes")
				require.NotErrorIs(t, err, kv.ErrUncertain)
				c.requireAcme(1, "0", "mistake")

				c.put("acme", "later")
				info, keys := c.replaceAndList(caller, back)
				require.Equal(t, []string{"0"}, keys)
				_, keys = c.replaceAndList(0, wayBack(info))
				require.Equal(t, []string{"0", "later", "mistake"}, keys)
			})
		})
	}
}

func TestTheWayBackNeedsNoBackupOfAStoreThatNeverOpened(t *testing.T) {
	fault := &openFault{step: "move"}
	withCluster(t, 3, fault.configure, func(c *cluster) {
		original, back := c.makeMistake()
		fault.after.Store(original.ID)
		_, err := c.Host(0).RestoreGroup(c.within(15*time.Second), back)
		require.ErrorIs(t, err, kv.ErrUncertain)
		require.ErrorContains(t, err, wayBackTo(original).From)
		_, keys := c.replaceAndList(1, wayBackTo(original))
		require.Equal(t, []string{"0", "mistake"}, keys)
	})
}

func TestAWayBackThatDoesNotOpenEitherCanBeRepeated(t *testing.T) {
	fault := &openFault{step: "move"}
	fault.all.Store(true)
	withCluster(t, 3, fault.configure, func(c *cluster) {
		original, back := c.makeMistake()
		fault.after.Store(original.ID)
		_, err := c.Host(0).RestoreGroup(c.ctx, back)
		require.ErrorIs(t, err, kv.ErrUncertain)
		require.ErrorContains(t, err, errBadSector.Error())
		require.ErrorContains(t, err, wayBackTo(original).From)

		// The nodes' next attempt would open the group that is there now.
		fault.victim.Store(uint64(bridge.Node(c.Host(0).Node()).Loader.State().Named("acme").ID))
		fault.all.Store(false)
		_, keys := c.replaceAndList(1, wayBackTo(original))
		require.Equal(t, []string{"0", "mistake"}, keys)
	})
}

func TestAReplacementSucceedsOnlyOnceItsStoreServes(t *testing.T) {
	fault := &openFault{step: "read"}
	withCluster(t, 4, fault.configure, func(c *cluster) {
		original, back := c.makeMistake()
		fault.after.Store(original.ID)
		time.AfterFunc(10*time.Second, func() { fault.after.Store(0) })
		_, err := c.Host(c.outsider("acme")).RestoreGroup(c.ctx, back)
		require.NoError(t, err)
		require.Zero(t, fault.after.Load())
		c.requireAcme(0, "0")
	})
}

func TestAStoreServesAfterDisksWereFullFromTheSwapOn(t *testing.T) {
	withCluster(t, 3, func(_ int, o *kv.HostOptions) { o.Engine = kv.Pebble }, func(c *cluster) {
		original, back := c.makeMistake()
		result := make(chan error, 1)
		go func() {
			_, err := c.Host(0).RestoreGroup(c.ctx, back)
			result <- err
		}()
		require.Eventually(t, func() bool { return c.isSwapped(0, original) }, time.Minute, time.Millisecond)
		c.onAll(c.FillDisk)
		time.Sleep(40 * time.Second)
		c.onAll(c.FreeDisk)
		switch err := <-result; {
		case err == nil:
			c.requireAcme(1, "0")
		case !errors.Is(err, kv.ErrUncertain):
			c.requireAcme(1, "0", "mistake")
		}
		c.requireWayBack(original, "mistake")
	})
}

func TestTheWayBackKeepsTheWritesOfAStoreThatHasStopped(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		original, back := c.makeMistake()
		c.replaceAndList(0, back)
		c.awaitBackup()
		c.onAll(func(i int) { c.buckets[i].refusesWrites.Store(true) })
		c.put("acme", "not archived")
		c.onAll(func(i int) { _ = c.Host(i).Group("acme").Fail(errBadSector) })

		info, keys := c.replaceAndList(1, wayBackTo(original))
		require.Equal(t, []string{"0", "mistake"}, keys)
		c.onAll(func(i int) { c.buckets[i].refusesWrites.Store(false) })
		c.awaitBackup()
		_, keys = c.replaceAndList(2, wayBack(info))
		require.Equal(t, []string{"0", "not archived"}, keys)
	})
}

func TestAClusterThatIsLostBeforeTheBackupOfAWayBackKeepsTheStore(t *testing.T) {
	var failing atomic.Bool
	fault := &openFault{step: "begin"}
	configure := func(i int, o *kv.HostOptions) {
		fault.configure(i, o)
		o.Archive.Storage = manifestsOnly{o.Archive.Storage, &failing}
	}
	withCluster(t, 3, configure, func(c *cluster) {
		original, back := c.makeMistake()
		fault.after.Store(original.ID)
		time.AfterFunc(20*time.Second, func() { failing.Store(true) })
		_, err := c.Host(0).RestoreGroup(c.ctx, back)
		require.ErrorContains(t, err, "is back with all its writes")
		c.awaitBackup()
		c.wipeAll()
		failing.Store(false)
		c.startAndAwait(0, 1, 2)
		c.requireAcme(1, "0", "mistake")
	})
}

func TestAStoreThatExceedsTheMemoryReplacesNone(t *testing.T) {
	configure := func(i int, o *kv.HostOptions) {
		o.Engine = kv.BTree
		if i == 2 {
			o.MemoryLimit = 32 << 20
		}
	}
	withCluster(t, 3, configure, func(c *cluster) {
		c.makeMistake()
		_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "large", Nodes: []string{"n1"}})
		require.NoError(t, err)
		large := c.Host(0).DB("large")
		for i := range 100 {
			_, err := large.Put(c.ctx, fmt.Append(nil, "key", i), make([]byte, 200<<10))
			require.NoError(t, err)
		}
		replace := func(dryRun bool) error {
			r := kv.GroupRestore{Name: "acme", From: "large", Time: time.Now(), Replace: true, DryRun: dryRun}
			_, err := c.Host(0).RestoreGroup(c.ctx, r)
			return err
		}
		require.ErrorContains(t, replace(false), "n3 can't open it: it has memory for")
		c.requireAcme(2, "0", "mistake")

		for i := range 99 {
			_, err := large.Put(c.ctx, fmt.Append(nil, "key", i), nil)
			require.NoError(t, err)
		}
		require.NoError(t, replace(true), "the log is as long as before, but the keys fit")
	})
}
