package stream_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

const tickKey = "@consumers/in%periodic@p/tick"

type scheduleFunc func(time.Time) time.Time

func (f scheduleFunc) Next(t time.Time) time.Time { return f(t) }

func tickOn(ctx context.Context, db kv.DB, s stream.Schedule) error {
	return stream.New[[]byte]("in").Periodic(ctx, db, "p", s, func(tick time.Time) []byte {
		return []byte(tick.Format(time.TimeOnly))
	})
}

func (f fixture) tick(s stream.Schedule) (stop func()) {
	return f.background(func(ctx context.Context) error { return tickOn(ctx, f.db, s) })
}

func TestPeriodicAppendsEachTickOnceAndOnlyTheLatestMissedOne(t *testing.T) {
	both(t, func(f fixture) {
		old, updated := f.tick(stream.Every(2*time.Minute)), f.tick(stream.Every(3*time.Minute))
		time.Sleep(390 * time.Second)
		old()
		updated()
		want := []string{"00:02:00", "00:03:00", "00:04:00", "00:06:00"}
		require.Equal(f, want, f.bodies("in"))

		time.Sleep(5 * time.Minute)
		f.tick(stream.Every(time.Minute))
		time.Sleep(time.Minute)
		require.Equal(f, append(want, "00:11:00", "00:12:00"), f.bodies("in"))
		require.Empty(f, f.consumers(""))
		_, err := f.db.Stream(tickKey + "-clock").Info(f.ctx)
		require.ErrorIs(f, err, model.ErrNoStream)
	})
}

func TestPeriodicDoesNotHoldBackRetention(t *testing.T) {
	embedded(t, func(f fixture) {
		in := f.db.Stream("in")
		require.NoError(f, in.SetRetention(f.ctx, kv.Retention{RemoveConsumed: true}))
		f.tick(stream.Every(time.Second))
		f.start(stream.Options{}, forward)
		f.eventually(func() bool {
			info, err := in.Info(f.ctx)
			return err == nil && info.First > 0
		}, func() any { return f.consumers("in") })
	})
}

func TestPeriodicSkipsALongDowntimeInFewSteps(t *testing.T) {
	embedded(t, func(f fixture) {
		f.put(tickKey, "1970-01-01T00:00:00Z")
		var calls atomic.Int64
		f.tick(scheduleFunc(func(t time.Time) time.Time {
			calls.Add(1)
			return stream.Every(time.Second).Next(t)
		}))
		f.eventually(func() bool { return len(f.messages("in")) > 0 }, func() any { return calls.Load() })
		first := f.messages("in")[0]
		require.Equal(f, first.Time.UTC().Format(time.TimeOnly), string(first.Body))
		require.Less(f, calls.Load(), int64(200))
	})
}

// shiftedDB is a store whose clock is ahead of the caller's.
type shiftedDB struct {
	kv.DB
	by time.Duration
}

func (db shiftedDB) ReadStream(ctx context.Context, name string, o kv.StreamReadOptions) (model.StreamPage, error) {
	page, err := db.DB.ReadStream(ctx, name, o)
	for i := range page.Messages {
		page.Messages[i].Time = page.Messages[i].Time.Add(db.by)
	}
	return page, err
}

func TestPeriodicWaitsForTheClockOfTheStore(t *testing.T) {
	embedded(t, func(f fixture) {
		f.put(tickKey, "1999-12-31T23:00:00Z")
		fixture{f.T, f.ctx, shiftedDB{f.db, -time.Hour}}.tick(stream.Every(time.Minute))
		time.Sleep(150 * time.Second)
		require.Equal(f, []string{"23:01:00", "23:02:00"}, f.bodies("in"))
	})
}

func TestPeriodicTicksSoonAfterTheStoresClockStepsPastATick(t *testing.T) {
	withStoreBehind(t, 8*time.Hour, func(f fixture, wrong *clockError) {
		f.tick(stream.Every(6 * time.Hour))
		time.Sleep(90 * time.Second)
		wrong.set(-9 * time.Hour)
		time.Sleep(2 * time.Minute)
		require.Empty(f, f.bodies("in"))

		wrong.set(0)
		time.Sleep(time.Minute)
		require.Equal(f, []string{"00:00:00"}, f.bodies("in"))
		f.requireNoWritesFor(3 * time.Minute)
	})
}

func TestPeriodicResumesWhenAFutureTickIsDeleted(t *testing.T) {
	embedded(t, func(f fixture) {
		f.put(tickKey, "2001-01-01T00:00:00Z")
		f.tick(stream.Every(time.Minute))
		time.Sleep(90 * time.Second)
		_, err := f.db.DeletePrefix(f.ctx, []byte(tickKey))
		require.NoError(f, err)
		time.Sleep(2 * time.Minute)
		require.Equal(f, []string{"00:03:00"}, f.bodies("in"))
	})
}

// stalledDB is a store whose clock was a year ahead, so that its log's time stands still.
type stalledDB struct{ kv.DB }

func (db stalledDB) ReadStream(ctx context.Context, name string, o kv.StreamReadOptions) (model.StreamPage, error) {
	page, err := db.DB.ReadStream(ctx, name, o)
	for i := range page.Messages {
		page.Messages[i].Time = time.Date(2001, 1, 1, 0, 0, 5, 0, time.UTC)
	}
	return page, err
}

// tickingRun is a time in which two replicas tick each minute. It begins 30 s after the minute from.
type tickingRun struct {
	from, minutes time.Duration
	want          string
}

// tickInRuns gives each run a new clock and a new store, to which it copies the job's keys.
func tickInRuns(t *testing.T, wrap func(kv.DB) kv.DB, runs ...tickingRun) {
	state := map[string]string{}
	for i, run := range runs {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(run.from*time.Minute + 30*time.Second)
			f := fixture{t, t.Context(), kvtest.New(t, 1).Store(0)}
			keys := []string{tickKey, tickKey + "-plan"}
			if i > 0 {
				f.db = wrap(f.db)
				for _, key := range keys {
					f.put(key, state[key])
				}
			}
			f.tick(stream.Every(time.Minute))
			f.tick(stream.Every(time.Minute))
			time.Sleep(run.minutes*time.Minute + 5*time.Second)
			require.Equal(t, run.want, fmt.Sprint(f.bodies("in")), "run %d", i)
			mark := state[tickKey]
			for _, key := range keys {
				item, err := f.db.Get(f.ctx, []byte(key))
				require.NoError(t, err)
				state[key] = string(item.Value)
			}
			require.GreaterOrEqual(t, state[tickKey], mark, "release 0.5 would repeat ticks")
		})
	}
}

func TestPeriodicFollowsTheClocksAndRepeatsNoTick(t *testing.T) {
	const year = 365 * 24 * 60
	same := func(db kv.DB) kv.DB { return db }
	stalled := func(db kv.DB) kv.DB { return stalledDB{db} }
	for _, wrap := range []func(kv.DB) kv.DB{same, stalled} {
		tickInRuns(t, wrap,
			tickingRun{0, 2, "[00:01:00 00:02:00]"},
			tickingRun{0, 1, "[]"}, // wrongly set back
			tickingRun{year + 20, 1, "[00:20:00 00:21:00]"},
			tickingRun{2, 3, "[00:03:00 00:04:00 00:05:00]"}, // corrected
			tickingRun{2, 1, "[]"},
			tickingRun{year + 19, 3, "[00:19:00 00:22:00]"})
	}
	tickInRuns(t, stalled, tickingRun{year, 0, "[]"}, tickingRun{0, 1, "[00:01:00]"})
}

func TestPeriodicDoesNotMoveBackForOneSlowClock(t *testing.T) {
	for from, by := range map[time.Duration]time.Duration{0: time.Hour, 60: -time.Hour} {
		shifted := func(db kv.DB) kv.DB { return shiftedDB{db, by} }
		tickInRuns(t, shifted, tickingRun{60, 0, "[]"}, tickingRun{from, 1, "[]"})
	}
}

// atSecond ticks once a minute.
func atSecond(n int) stream.Schedule {
	past := time.Duration(n) * time.Second
	return scheduleFunc(func(t time.Time) time.Time { return stream.Every(time.Minute).Next(t.Add(-past)).Add(past) })
}

func TestPeriodicTellsAChangedScheduleFromAMissedTick(t *testing.T) {
	type replica struct {
		schedule stream.Schedule
		from, to time.Duration // in seconds
	}
	old, moved, often := atSecond(10), atSecond(20), stream.Every(10*time.Second)
	relative := scheduleFunc(func(t time.Time) time.Time { return t.Add(time.Minute) })
	for name, c := range map[string]struct {
		released []string // the seconds that release 0.5 has written to the key
		replicas []replica
		want     string
	}{
		"moved":              {nil, []replica{{old, 1, 46}, {moved, 45, 85}}, "[00:00:10 00:01:20]"},
		"before any tick":    {nil, []replica{{moved, 1, 16}, {old, 15, 75}}, "[00:01:10]"},
		"more often":         {nil, []replica{{old, 1, 44}, {often, 45, 55}}, "[00:00:10 00:00:50]"},
		"side by side":       {nil, []replica{{old, 1, 85}, {moved, 45, 85}}, "[00:00:10 00:01:10 00:01:20]"},
		"restarted":          {nil, []replica{{old, 1, 44}, {moved, 45, 46}, {moved, 75, 76}}, "[00:00:10]"},
		"rolled back":        {nil, []replica{{old, 1, 44}, {moved, 45, 74}, {old, 75, 76}}, "[00:00:10]"},
		"changed, then down": {nil, []replica{{old, 1, 44}, {often, 45, 46}, {often, 55, 56}}, "[00:00:10 00:00:50]"},
		"changed while down": {nil, []replica{{old, 1, 44}, {moved, 75, 85}}, "[00:00:10 00:01:20]"},
		"0.5, moved":         {[]string{"01", "10"}, []replica{{moved, 45, 85}}, "[00:01:20]"},
		"0.5, missed":        {[]string{"01", "10"}, []replica{{old, 75, 76}}, "[00:01:10]"},
		"0.5, first missed":  {[]string{"01"}, []replica{{old, 15, 16}}, "[00:00:10]"},
		"0.5, relative":      {[]string{"01", "10"}, []replica{{relative, 75, 76}}, "[00:01:10]"},
	} {
		t.Run(name, func(t *testing.T) {
			embedded(t, func(f fixture) {
				for _, second := range c.released {
					f.put(tickKey, "2000-01-01T00:00:"+second+"Z")
				}
				var replicas sync.WaitGroup
				for _, r := range c.replicas {
					replicas.Go(func() {
						ctx, cancel := context.WithTimeout(f.ctx, r.to*time.Second)
						defer cancel()
						time.Sleep(r.from * time.Second)
						_ = tickOn(ctx, f.db, r.schedule)
					})
				}
				replicas.Wait()
				require.Equal(f, c.want, fmt.Sprint(f.bodies("in")))
			})
		})
	}
}

func TestPeriodicNeedsNoQuotaForItsPlan(t *testing.T) {
	for _, quota := range []access.Quota{{MaxKeys: 1}, {MaxBytes: 100}} {
		embedded(t, func(f fixture) {
			quota.Prefix = []byte("@consumers/")
			_, err := f.db.(*kv.Store).ChangeAccess(f.ctx, 0, access.SetQuota(quota))
			require.NoError(f, err)
			f.tick(stream.Every(10 * time.Second))
			f.tick(stream.Every(10 * time.Second))
			time.Sleep(25 * time.Second)
			require.Equal(f, []string{"00:00:10", "00:00:20"}, f.bodies("in"))
			_, err = f.db.Get(f.ctx, []byte(tickKey+"-plan"))
			require.ErrorIs(f, err, model.ErrNotFound)
		})
	}
}

func TestPeriodicReturnsWhenItCannotGoOn(t *testing.T) {
	embedded(t, func(f fixture) {
		for _, s := range []stream.Schedule{
			nil, stream.Every(0), stream.Every(-time.Second),
			scheduleFunc(func(t time.Time) time.Time { return t }),
			scheduleFunc(func(t time.Time) time.Time { return t.Add(-time.Hour) }),
		} {
			require.ErrorAs(f, tickOn(f.ctx, f.db, s), new(*model.InvalidError))
		}
		require.NoError(f, tickOn(f.ctx, f.db, scheduleFunc(func(time.Time) time.Time { return time.Time{} })))
		err := stream.New[any]("in").Periodic(f.ctx, f.db, "p", stream.Every(time.Second),
			func(time.Time) any { return func() {} })
		require.ErrorContains(f, err, "encoding")
		f.put(tickKey, "soon")
		require.ErrorContains(f, tickOn(f.ctx, f.db, stream.Every(time.Second)), tickKey)
		require.Empty(f, f.messages("in"))
	})
}

func TestPeriodicReturnsWhenTheStoreCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		result := make(chan error)
		go func() { result <- tickOn(t.Context(), cluster.Store(0), stream.Every(time.Hour)) }()
		time.Sleep(time.Second)
		cluster.Stop(0)
		require.ErrorIs(t, <-result, kv.ErrClosed)
	})
}

func TestPeriodicNeedsOnlyTheDocumentedRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		f := fixture{t, t.Context(), cluster.Store(0)}
		keys := []byte("@consumers/in%periodic@p/")
		role := access.Role{Name: "ticker", Rules: []access.Rule{
			{Rights: access.Write, From: []byte("in"), To: []byte("in\x00")},
			{Rights: access.Read | access.Write, From: keys, To: model.PrefixEnd(keys)},
			{Rights: access.Lease},
		}}
		_, err := cluster.Store(0).ChangeAccess(f.ctx, 0, access.SetRole(role),
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetUser(access.User{Name: "ann", Roles: []string{role.Name}}),
			access.SetToken(access.Token{User: "ann", Hash: access.HashToken("secret")}))
		require.NoError(t, err)
		fixture{t, f.ctx, cluster.ClientWith(client.Options{Token: "secret"})}.tick(stream.Every(time.Minute))
		time.Sleep(90 * time.Second)
		require.Equal(t, []string{"00:01:00"}, f.bodies("in"))
	})
}

func TestPeriodicUnderFaultsDoublesNoTick(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed+1), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { tickUnderFaults(t, seed+1) })
		})
	}
}

func tickUnderFaults(t *testing.T, seed uint64) {
	cluster := kvtest.NewWith(t, 3, kvtest.Options{Seed: seed})
	f := fixture{t, t.Context(), cluster.Client()}
	for i := range 3 {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		f.background(func(ctx context.Context) error {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				life, cancel := context.WithTimeout(ctx, time.Duration(1+random.IntN(5000))*time.Millisecond)
				_ = tickOn(life, cluster.Store(i), stream.Every(time.Second)) // A crash closes the store.
				cancel()
			}
			return nil
		})
	}
	f.tick(stream.Every(time.Second))
	cluster.RunFaults(20 * time.Second)
	time.Sleep(10 * time.Second)
	calm := time.Now().UTC()
	time.Sleep(6 * time.Second)

	ticks := f.bodies("in")
	require.IsIncreasing(t, ticks)
	for _, m := range f.messages("in") {
		require.LessOrEqual(t, string(m.Body), m.Time.UTC().Format(time.TimeOnly), "a tick is early")
	}
	for i := range 5 {
		require.Contains(t, ticks, calm.Add(time.Duration(i)*time.Second).Format(time.TimeOnly))
	}
}
