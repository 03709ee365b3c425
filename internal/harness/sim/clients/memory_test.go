package clients

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// shortHeap is the live heap of the member that is short of memory. Half of it is for data.
	shortHeap = 14 << 20
	// bulkyBytes is the size of the values that fill it.
	bulkyBytes = 200 << 10
	// settleTime is enough for an election, for catching up, and for a member to record its shortage.
	settleTime = 4 * time.Second
)

// shortage is a run in which one member has little memory, and the others have no limit. Like a full
// disk, that lasts through other faults.
type shortage struct {
	*run
	// short is the member, and limit the MemoryLimit of its next start.
	short int
	limit int64
	// want is the content of the store. Its bulky keys are numbered from 0 to bulky-1.
	want          map[string][]byte
	bulky, writes int
}

func TestAMemberShortOfMemory(t *testing.T) {
	forSeeds(t, defaultSeedCount(), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { newShortage(t, seed).simulate() })
	})
}

func newShortage(t *testing.T, seed uint64) *shortage {
	random := rand.New(rand.NewPCG(seed, 0))
	s := &shortage{
		run:   &run{t: t, seed: seed, began: time.Now(), random: random, ctx: t.Context()},
		short: random.IntN(3),
		limit: (16 << 20) * (100 + max(memlimit.Find(1).GCPercent, 100)) / 100, // leaves shortHeap
		want:  map[string][]byte{},
	}
	s.cluster = kvtest.NewWith(t, 3, kvtest.Options{Seed: seed, Latency: 2 * time.Millisecond,
		Configure: func(i int, opts *kv.HostOptions) {
			opts.Node.TickInterval = 25 * time.Millisecond
			opts.MemoryLimit = -1
			if i == s.short {
				opts.MemoryLimit = s.limit
			}
		}})
	time.Sleep(settleTime)
	return s
}

func (s *shortage) simulate() {
	s.fill()
	s.checkFull(-1)
	s.checkHistoryIsTrimmed()
	s.checkFullUnderFaults()
	s.checkReplicas()

	s.t.Log("delete data")
	for range 8 {
		s.bulky--
		s.delete(s.anyStore(), bulkyKey(s.bulky))
	}
	s.checkGrowthResumes()

	s.fill()
	s.t.Log("remove the limit")
	s.limit = -1
	s.cluster.Restart(s.short)
	s.checkGrowthResumes()
	s.checkReplicas()
}

func bulkyKey(n int) string { return fmt.Sprintf("bulky/%03d", n) }

func (s *shortage) anyStore() model.DB { return s.cluster.Store(s.random.IntN(s.cluster.Size())) }

// put writes a value that differs from the previous ones.
func (s *shortage) put(db model.DB, key string, size int) error {
	ctx, cancel := context.WithTimeout(s.ctx, recoveryTime)
	defer cancel()
	s.writes++
	value := bytes.Repeat([]byte{byte(s.writes)}, size)
	_, err := db.Put(ctx, []byte(key), value)
	if err == nil {
		s.want[key] = value
	}
	return err
}

func (s *shortage) delete(db model.DB, key string) {
	_, err := db.Txn(s.ctx, model.Do(model.Delete([]byte(key))))
	require.NoError(s.t, err, "a delete")
	delete(s.want, key)
}

// grow adds a bulky key.
func (s *shortage) grow(db model.DB) error {
	err := s.put(db, bulkyKey(s.bulky), bulkyBytes)
	if err == nil {
		s.bulky++
	}
	return err
}

// fill adds small keys for checkFull to delete, and then bulky ones until one is refused.
func (s *shortage) fill() {
	for i := range 32 {
		require.NoError(s.t, s.put(s.anyStore(), fmt.Sprint("small/", i), 1))
	}
	for {
		if err := s.grow(s.anyStore()); err != nil {
			require.ErrorIs(s.t, err, kv.ErrQuota)
			break
		}
		require.Less(s.t, s.bulky*bulkyBytes, shortHeap*2/3, "the data outgrows the memory of a member")
		time.Sleep(between(s.random, 0, 100*time.Millisecond))
	}
	require.Greater(s.t, s.bulky*bulkyBytes, shortHeap*2/5, "growth is refused although there is memory")
	time.Sleep(settleTime)
}

// checkFull checks that every node but absent refuses growth without an effect, and serves all else.
func (s *shortage) checkFull(absent int) {
	stores := []model.DB{s.cluster.Client()}
	for i := range s.cluster.Size() {
		if i != absent {
			stores = append(stores, s.cluster.Store(i))
		}
	}
	for _, db := range stores {
		key := bulkyKey(s.random.IntN(s.bulky))
		before, err := db.GetWith(s.ctx, []byte(key), model.GetOptions{})
		require.NoError(s.t, err, "a read")
		require.True(s.t, bytes.Equal(s.want[key], before.Item.Value), "the value of %s", key)

		err = s.grow(db)
		require.ErrorIs(s.t, err, kv.ErrQuota, "growth")
		require.NotErrorIs(s.t, err, kv.ErrUncertain)
		require.ErrorContains(s.t, err, fmt.Sprintf("node %s ", s.cluster.ID(s.short)))
		after, err := db.GetWith(s.ctx, []byte(bulkyKey(s.bulky)), model.GetOptions{})
		require.ErrorIs(s.t, err, kv.ErrNotFound, "the key of a refused put")
		require.Equal(s.t, before.Revision, after.Revision, "the revision after a refused put")

		require.NoError(s.t, s.put(db, key, bulkyBytes), "a put that replaces a value")
		s.delete(db, s.smallKey())
	}
}

// smallKey returns a small key that exists.
func (s *shortage) smallKey() string {
	for i := range 32 {
		if key := fmt.Sprint("small/", i); s.want[key] != nil {
			return key
		}
	}
	s.t.Fatal("no small key is left")
	return ""
}

// checkHistoryIsTrimmed replaces more than the free memory holds. No limit but the member's asks for a compaction.
func (s *shortage) checkHistoryIsTrimmed() {
	for range shortHeap / 2 / bulkyBytes {
		require.NoError(s.t, s.put(s.anyStore(), bulkyKey(s.random.IntN(s.bulky)), bulkyBytes), "a replacing put")
		used := kvmachine.MemoryOf(kvmachine.Of(bridge.Group(s.cluster.Store(s.short).Group())))
		require.Less(s.t, used.Live+used.History, int64(shortHeap*3/4), "the memory of data and history")
	}
	time.Sleep(settleTime)
}

// checkFullUnderFaults checks that the refusal survives the loss of any one node, and the restart of all.
func (s *shortage) checkFullUnderFaults() {
	for _, i := range s.random.Perm(s.cluster.Size()) {
		if s.random.IntN(2) == 0 {
			s.t.Log("crash", s.cluster.ID(i))
			s.cluster.Crash(i)
			time.Sleep(settleTime)
			s.checkFull(i)
			s.cluster.Restart(i)
		} else {
			s.t.Log("isolate", s.cluster.ID(i))
			s.cluster.Isolate(i)
			time.Sleep(settleTime)
			s.checkFull(i)
			s.cluster.Heal()
		}
		time.Sleep(settleTime)
	}
	description, end := crashAll(s.run)
	s.t.Log(description)
	end()
	time.Sleep(settleTime)
	s.checkFull(-1)
}

func (s *shortage) checkGrowthResumes() {
	time.Sleep(settleTime)
	for i := range s.cluster.Size() {
		require.NoError(s.t, s.grow(s.cluster.Store(i)), "growth on %s after the shortage", s.cluster.ID(i))
	}
}

// checkReplicas checks that each replica has exactly the acknowledged writes, and the same history.
func (s *shortage) checkReplicas() {
	time.Sleep(settleTime)
	first := kvmachine.Of(bridge.Group(s.cluster.Store(0).Group()))
	require.Positive(s.t, first.Compacted())
	for i := range s.cluster.Size() {
		db, id := s.cluster.Store(i), s.cluster.ID(i)
		content, err := db.Range(s.ctx, model.RangeOptions{Level: model.Local})
		require.NoError(s.t, err)
		require.Equal(s.t, len(s.want), len(content.Items), "the keys of %s", id)
		for _, item := range content.Items {
			require.True(s.t, bytes.Equal(s.want[string(item.Key)], item.Value), "the value of %s on %s", item.Key, id)
		}
		m := kvmachine.Of(bridge.Group(db.Group()))
		require.Equal(s.t, first.Revision(), m.Revision(), "the revision of %s", id)
		require.Equal(s.t, first.Compacted(), m.Compacted(), "the oldest revision of %s", id)
		require.Equal(s.t, kvmachine.RecordedSettings(first), kvmachine.RecordedSettings(m), "the records of %s", id)
	}
}
