package clients

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/node"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// restorable is a cluster of one node that can be restored at the same address, under a remote client.
type restorable struct {
	*kvtest.Cluster
	t      *testing.T
	link   *kvtest.Link
	remote *client.Client
	// logs has the records of each group at the last backup, and bases what they follow.
	logs  map[node.HeldGroup][][]byte
	bases map[node.HeldGroup]raft.Base
	// lineage is the cluster's at that time.
	lineage []string
	// restores counts the restores, and restored those that have a directory.
	restores, restored int
	// floor is the revision at which the last restore continued.
	floor model.Revision
}

func withRestorable(t *testing.T, test func(ctx context.Context, c *restorable)) {
	synctest.Test(t, func(t *testing.T) {
		c := &restorable{t: t}
		c.Cluster = kvtest.NewWith(t, 1, kvtest.Options{Configure: c.configure})
		c.link = c.Link()
		c.remote = c.ClientWith(client.Options{Dial: c.link.Dial})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		test(ctx, c)
	})
}

func (c *restorable) backUp() {
	c.lineage = c.Host(0).Node().Lineage()
	c.logs, c.bases = map[node.HeldGroup][][]byte{}, map[node.HeldGroup]raft.Base{}
	for id, name := range map[node.GroupID]string{1: "kv", 2: "log"} {
		log := c.Host(0).Node().Group(name).Ledger()
		held := node.HeldGroup{ID: id, Name: name, Machine: name == "kv", SegmentSize: log.SegmentSize()}
		c.bases[held] = log.Base()
		for at, last := log.BaseID(), log.Last(); at != last; {
			records, next, _, err := log.Records(at, last, 1<<20, nil)
			require.NoError(c.t, err)
			c.logs[held], at = append(c.logs[held], bytes.Join(records, nil)), next
		}
	}
}

// restore replaces the node with its last backup. The remote client reaches it after meanwhile.
func (c *restorable) restore(meanwhile func()) {
	c.link.Block(0)
	c.link.Break()
	c.Crash(0)
	time.Sleep(time.Second)
	c.restores++
	c.Restart(0)
	c.LeaderOf("kv")
	c.LeaderOf("log")
	meanwhile()
	c.link.Heal()
}

func (c *restorable) configure(_ int, opts *kv.HostOptions) {
	o := &opts.Node
	if o.Dir = fmt.Sprint("data", c.restores); c.restored == c.restores {
		return
	}
	c.restored = c.restores
	restore := node.RestoreOptions{Dir: o.Dir, ID: o.ID, Cluster: o.Cluster, FS: o.FS, Clock: o.Clock,
		Lineage: c.lineage,
		Begin: func(_ node.HeldGroup, now, written time.Time) (nodemodel.FirstCommand, error) {
			floor, err := revisions.Floor(now, written, 0, 0)
			c.floor = floor
			return nodemodel.FirstCommand{Format: kvmachine.FormatRaise, Body: kvmachine.AppendRaise(nil, floor)}, err
		}}
	for group, records := range c.logs {
		data := node.ReplicaData{Group: group, Base: c.bases[group], Records: enginetest.Source(records)}
		restore.Replicas = append(restore.Replicas, data)
	}
	_, err := node.Restore(c.t.Context(), restore)
	require.NoError(c.t, err)
}

func (c *restorable) put(key, value string) model.Revision {
	revision, err := c.Store(0).Put(c.t.Context(), []byte(key), []byte(value))
	require.NoError(c.t, err)
	return revision
}

// publish appends to the stream "s" and to the log.
func (c *restorable) publish(bodies ...string) {
	for _, body := range bodies {
		_, err := c.Store(0).Stream("s").Append(c.t.Context(), []byte(body))
		require.NoError(c.t, err)
		_, err = c.Log(0).Append(c.t.Context(), []byte(body))
		require.NoError(c.t, err)
	}
}

func (c *restorable) session(ctx context.Context) *coord.Session {
	s, err := coord.NewSession(ctx, c.remote, coord.SessionOptions{TTL: 15 * time.Second})
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = s.Close(context.Background()) })
	return s
}

// ending reads a sequence in the background. The result waits for its error.
func ending[T any](seq iter.Seq2[T, error]) func() error {
	result := make(chan error, 1)
	go func() {
		var last error
		for _, last = range seq {
		}
		result <- last
	}()
	return func() error { return <-result }
}

func TestRevisionsRiseOverRepeatedRestoresAndWatchersStartAgain(t *testing.T) {
	withRestorable(t, func(ctx context.Context, c *restorable) {
		kept := c.put("kept", "1")
		c.backUp()
		cache := mirror.New(ctx, c.remote, mirror.Options{})
		defer cache.Close()
		for round := range 2 {
			lost := c.put("lost", "1")
			watch := ending(c.remote.Watch(ctx, model.WatchOptions{Prefix: []byte("idle")}))
			_, err := cache.Sync(ctx)
			require.NoError(t, err)
			c.restore(func() { require.Greater(t, c.put("new", fmt.Sprint(round)), lost) })
			require.ErrorIs(t, watch(), model.ErrCompacted)

			_, err = cache.Sync(ctx)
			require.NoError(t, err)
			_, err = cache.Get(ctx, "lost")
			require.ErrorIs(t, err, model.ErrNotFound)
			value, err := cache.Get(ctx, "new")
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint(round), string(value))
			got, err := c.remote.GetWith(ctx, []byte("kept"), model.GetOptions{Level: model.AtLeastRevision(kept)})
			require.NoError(t, err)
			require.Equal(t, kept, got.Item.ModRevision)
		}
	})
}

func TestAReadAtLeastALostRevisionFails(t *testing.T) {
	withRestorable(t, func(ctx context.Context, c *restorable) {
		c.put("k", "kept")
		c.backUp()
		lost := c.put("k", "lost")
		local := mirror.New(ctx, c.remote, mirror.Options{Local: true})
		defer local.Close()
		_, err := local.Sync(ctx)
		require.NoError(t, err)
		c.restore(func() {})
		level := model.AtLeastRevision(lost)
		for _, db := range []model.DB{c.remote, c.Store(0)} {
			for revision, want := range map[model.Revision]error{0: model.ErrRestored, lost: model.ErrCompacted} {
				_, err = db.GetWith(ctx, []byte("k"), model.GetOptions{Level: level, Revision: revision})
				require.ErrorIs(t, err, want)
				_, err = db.Range(ctx, model.RangeOptions{Level: level, Revision: revision})
				require.ErrorIs(t, err, want)
			}
			_, err = db.Txn(ctx, model.Do(model.Get([]byte("k"))).At(level))
			require.ErrorIs(t, err, model.ErrRestored)
		}
		_, err = local.Sync(ctx)
		require.NoError(t, err)
		value, err := local.Get(ctx, "k")
		require.NoError(t, err)
		require.Equal(t, "kept", string(value))
	})
}

func TestFollowersOfLostEntriesAndMessagesGetAnError(t *testing.T) {
	for name, after := range map[string][]string{"shorter": nil, "grown past them": {"1", "2", "3", "4", "5", "6"}} {
		t.Run(name, func(t *testing.T) {
			withRestorable(t, func(ctx context.Context, c *restorable) {
				c.publish("kept")
				c.backUp()
				c.publish("lost", "lost", "lost")
				log, end := c.remote.Log("log"), c.Host(0).Node().Group("log").Applied()
				followers := map[string]func() error{
					"stream":          ending(c.remote.Stream("s").Follow(ctx, 0)),
					"stream, at end":  ending(c.remote.Stream("s").Follow(ctx, 4)),
					"log":             ending(log.Records(ctx, model.FollowOptions{})),
					"log, at its end": ending(log.Records(ctx, model.FollowOptions{From: end + 1})),
				}
				time.Sleep(5 * time.Second) // Those at the end learn where that is.
				c.restore(func() { c.publish(after...) })
				for name, result := range followers {
					require.ErrorIs(t, result(), model.ErrRestored, name)
				}
			})
		})
	}
}

func TestReadersResumeOnlyAfterWhatTheBackupHas(t *testing.T) {
	withRestorable(t, func(ctx context.Context, c *restorable) {
		c.publish("kept")
		c.backUp()
		c.publish("lost", "lost", "lost", "lost", "lost", "lost")
		page, err := c.remote.ReadStream(ctx, "s", model.StreamReadOptions{})
		require.NoError(t, err)
		var records []model.Record
		for record, err := range c.Log(0).Records(ctx, model.FollowOptions{}) {
			require.NoError(t, err)
			if records = append(records, record); len(records) == 7 {
				break
			}
		}
		c.restore(func() { c.publish("new") })

		for _, log := range []model.Log{c.Log(0), c.remote.Log("log")} {
			next := func(after model.Index, term uint64) (record model.Record, err error) {
				for record, err = range log.Records(ctx, model.FollowOptions{From: after + 1, Term: term}) {
					break
				}
				return record, err
			}
			for _, term := range []uint64{records[0].Term, 0} {
				record, err := next(records[0].Index, term)
				require.NoError(t, err)
				require.Equal(t, "new", string(record.Body))
				_, err = next(records[6].Index, term)
				require.ErrorIs(t, err, model.ErrRestored)
			}
			_, err = next(records[1].Index, records[1].Term)
			require.ErrorIs(t, err, model.ErrRestored)
		}
		for _, db := range []model.DB{c.Store(0), c.remote} {
			again, err := db.ReadStream(ctx, "s", model.StreamReadOptions{Offset: 1, Seen: page.Messages[0].Revision})
			require.NoError(t, err)
			require.Equal(t, "new", string(again.Messages[0].Body))
			_, err = db.ReadStream(ctx, "s", model.StreamReadOptions{Offset: 2, Seen: page.Messages[1].Revision})
			require.ErrorIs(t, err, model.ErrRestored)
			_, err = db.GetWith(ctx, []byte("key"), model.GetOptions{Level: model.AtLeastIndex(page.Applied + 100)})
			require.ErrorIs(t, err, model.ErrRestored)
		}
	})
}

func TestOnlySessionsWhoseWritesWereRestoredKeepTheirLocks(t *testing.T) {
	withRestorable(t, func(ctx context.Context, c *restorable) {
		lock := func(s *coord.Session, name string) (*coord.Mutex, coord.Token) {
			m := coord.NewMutex(s, name)
			token, err := m.Lock(ctx)
			require.NoError(t, err)
			return m, token
		}
		steady, released, late, heir := c.session(ctx), c.session(ctx), c.session(ctx), c.session(ctx)
		steadyLock, _ := lock(steady, "steady")
		releasedLock, _ := lock(released, "released")
		inherited := make(chan error, 1)
		go func() {
			_, err := coord.NewMutex(heir, "released").Lock(ctx)
			inherited <- err
		}()
		time.Sleep(time.Second) // It joins the queue.
		c.backUp()
		require.NoError(t, releasedLock.Unlock(ctx))
		require.NoError(t, <-inherited)
		_, lostToken := lock(late, "late")
		c.restore(func() {})

		time.Sleep(6 * time.Second) // All sessions are renewed.
		for _, s := range []*coord.Session{released, late, heir} {
			require.ErrorIs(t, s.Err(), model.ErrRestored)
			require.ErrorIs(t, s.Err(), coord.ErrLost)
		}
		next := c.session(ctx)
		lock(next, "released")
		_, token := lock(next, "late")
		require.Greater(t, token, lostToken)

		for range 2 { // Writes on both sides of the gap don't end it later.
			held, err := steadyLock.Held()
			require.NoError(t, err)
			r, err := steady.Txn(ctx, model.If(held).Then(model.Put([]byte("fenced"), nil)))
			require.NoError(t, err)
			require.True(t, r.Succeeded)
			time.Sleep(6 * time.Second)
		}
		require.NoError(t, steady.Err())
	})
}

func TestALockThatARestoreBringsBackIsNotTakenWithItsOldToken(t *testing.T) {
	withRestorable(t, func(ctx context.Context, c *restorable) {
		s := c.session(ctx)
		m := coord.NewMutex(s, "lock")
		_, err := m.Lock(ctx)
		require.NoError(t, err)
		c.backUp()
		require.NoError(t, m.Unlock(ctx))
		c.restore(func() {})
		_, err = m.Lock(ctx)
		require.ErrorIs(t, err, model.ErrSessionEnded)
		require.ErrorIs(t, s.Err(), model.ErrRestored)
	})
}

func TestAnUpdateThatReadALostValueRunsAgain(t *testing.T) {
	withRestorable(t, func(ctx context.Context, c *restorable) {
		c.put("in/a", "kept")
		c.put("in/b", "kept")
		c.backUp()
		c.put("in/a", "lost")
		err := client.Update(ctx, c.remote, func(tx *client.Tx) error {
			var all []byte
			for item, err := range tx.Range(model.RangeOptions{Prefix: []byte("in/")}) {
				require.NoError(t, err)
				all = append(all, item.Value...)
			}
			if c.restores == 0 {
				c.restore(func() {})
			}
			tx.Put([]byte("out"), all)
			return nil
		})
		require.NoError(t, err)
		out, err := c.remote.Get(ctx, []byte("out"))
		require.NoError(t, err)
		require.Equal(t, "keptkept", string(out.Value))
	})
}

// The restore happens while the handler has a lost message, and new ones take its offset.
func TestAConsumerSkipsNoMessageOfARestoredStream(t *testing.T) {
	withRestorable(t, func(ctx context.Context, c *restorable) {
		hasLost, restored := make(chan struct{}), make(chan struct{})
		interrupt := sync.OnceFunc(func() {
			close(hasLost)
			<-restored
		})
		var consumer sync.WaitGroup
		defer consumer.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		opts := stream.Options{TTL: time.Minute, MaxAttempts: 1, Logger: slog.New(slog.DiscardHandler),
			OnFailure: func(*client.Tx, stream.Message, error) error { return nil }}
		consumer.Go(func() {
			_ = stream.ConsumeWith(ctx, c.remote, "s", "copy", opts, func(tx *client.Tx, m stream.Message) error {
				if string(m.Body) == "lost" {
					interrupt()
				}
				tx.Append("copied", m.Body)
				return nil
			})
		})
		c.publish("kept")
		time.Sleep(time.Second) // It is handled.
		c.backUp()
		c.publish("lost")
		<-hasLost
		c.restore(func() { c.publish("new 1", "new 2") })
		close(restored)

		var copied []string
		for m, err := range c.remote.Stream("copied").Follow(ctx, 0) {
			require.NoError(t, err)
			if copied = append(copied, string(m.Body)); len(copied) == 3 {
				break
			}
		}
		require.Equal(t, []string{"kept", "new 1", "new 2"}, copied)
	})
}

func TestRaiseRevisionOfARunningCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Engine: kv.Pebble})
		ctx, remote := t.Context(), c.Client()
		watch := ending(c.Store(1).Watch(ctx, model.WatchOptions{Revision: 60}))
		floor := model.Revision(time.Now().UnixMicro())
		read := make(chan error, 1)
		go func() {
			_, err := c.Store(2).Range(ctx, model.RangeOptions{Level: model.AtLeastRevision(floor - 1)})
			read <- err
		}()
		synctest.Wait()
		raised, err := remote.RaiseRevision(ctx, 0)
		require.NoError(t, err)
		require.GreaterOrEqual(t, raised, floor)
		require.ErrorIs(t, watch(), model.ErrCompacted)
		require.ErrorIs(t, <-read, model.ErrRestored, "the revision was skipped")

		higher, err := c.Store(1).RaiseRevision(ctx, 2*raised)
		require.NoError(t, err)
		require.Equal(t, 2*raised, higher)
		_, err = remote.RaiseRevision(ctx, 1<<53)
		require.ErrorAs(t, err, new(*model.InvalidError))
	})
}

func TestRaiseRevisionWorksOnOldDataWhileAMemberIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		format := uint32(kvmachine.FormatAccess)
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.Format = format
		}})
		c.Crash(2)
		c.Stop(0)
		c.Stop(1)
		format = config.HighestFormat
		c.Restart(0)
		c.Restart(1)
		time.Sleep(5 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.Client().RaiseRevision(ctx, 0)
		require.NoError(t, err)
	})
}
