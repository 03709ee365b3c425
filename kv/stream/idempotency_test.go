package stream_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// Other systems remember the keys, so an upgrade must not change them.
func TestTheIdempotencyKeyHasAFixedFormula(t *testing.T) {
	m := stream.Message{Store: "acme", Stream: "in", Revision: 7, Offset: 3, Time: time.Unix(1, 5), Body: []byte("x")}
	require.Equal(t, "14e2fc2ed00409cf003f6706367ad998", m.IdempotencyKey())
	m.Headers = []model.Header{{Name: "@ledgerkv/tick", Value: "ID@2000-01-01T00:01:00Z f8a71270ca2b05db"}}
	require.Equal(t, "8aa90842bf4d25be6b3ec9b41e483d75", m.IdempotencyKey())
	m.Consumer = "c"
	require.Equal(t, "60c92adee961065aadc1fec1fb251e85", m.IdempotencyKey())
	m.Headers = nil
	require.Equal(t, "ca7878eb8611e7b0bfa08a7d4640f93a", m.IdempotencyKey())
}

func TestEveryReaderAndAttemptGetsTheSameIdempotencyKey(t *testing.T) {
	both(t, func(f fixture) {
		f.enqueue(0, 1)
		want := f.messages("in")[0]
		require.Equal(f, "kv", want.Store)
		waited, err := f.db.(interface {
			WaitStreams(context.Context, kv.StreamWaitOptions) (kv.StreamWaitResult, error)
		}).WaitStreams(f.ctx, kv.StreamWaitOptions{Cursors: []kv.StreamCursor{{Stream: "in"}}, MaxBytes: 1 << 10})
		require.NoError(f, err)
		require.Equal(f, want.IdempotencyKey(), waited.Fetched[0].Messages[0].IdempotencyKey())

		want.Consumer = "c"
		keys := make(chan string, 10)
		f.db = struct{ kv.DB }{f.db} // A wrapper hides the store's name.
		f.work(stream.WorkOptions{MaxAttempts: 2}, func(_ context.Context, job intJob) error {
			keys <- job.IdempotencyKey()
			return errBroken
		})
		f.await(func(c stream.ConsumerInfo) bool { return c.Dead == 1 })
		require.NoError(f, f.db.Stream("in").Delete(f.ctx)) // Only the workers' copy is left.
		dead := f.deadJobs()[0]
		require.Equal(f, want.IdempotencyKey(), dead.Message.IdempotencyKey())
		require.NoError(f, stream.Resend(f.ctx, f.db, "in", "c", dead.ID))
		for range 4 {
			require.Equal(f, want.IdempotencyKey(), <-keys)
		}
	})
}

func TestIdempotencyKeysDifferBetweenStoresAndSurviveARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		storage := archive.Dir(t.TempDir())
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Archive.Storage = storage }})
		store := func(name string) fixture { return fixture{t, ctx, c.Host(0).DB(name)} }
		keyAt := func(f fixture, offset int) string { return f.messages("in")[offset].IdempotencyKey() }
		const tenants = 3
		for i := range tenants {
			_, err := c.Host(0).CreateGroup(ctx, kv.NewGroup{Name: fmt.Sprint("t", i)})
			require.NoError(t, err)
		}
		seen := map[string]bool{}
		for i := range tenants {
			f := store(fmt.Sprint("t", i))
			f.enqueue(0, 1)
			m := f.messages("in")[0]
			m.Time = time.Unix(1, 0) // as if the tenants had acted at the same instant
			seen[m.IdempotencyKey()] = true
		}
		require.Len(t, seen, tenants)

		time.Sleep(time.Second)
		then := time.Now()
		time.Sleep(time.Second)
		store("t0").enqueue(1, 2)
		kept, lost := keyAt(store("t0"), 0), keyAt(store("t0"), 1)
		require.NoError(t, c.Host(0).DropGroup(ctx, "t0"))
		_, err := c.Host(0).RestoreGroup(ctx, kv.GroupRestore{Name: "t0", Time: then})
		require.NoError(t, err)
		restored := fixture{t, ctx, c.ClientWith(client.Options{Group: "t0"})}
		restored.enqueue(1, 2)
		require.Equal(t, kept, keyAt(restored, 0))
		require.NotEqual(t, lost, keyAt(restored, 1))
	})
}

func TestATickThatARestoreAppendsAgainKeepsItsIdempotencyKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		storage := archive.Dir(t.TempDir())
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Archive.Storage = storage }})
		_, err := c.Host(0).CreateGroup(ctx, kv.NewGroup{Name: "acme"})
		require.NoError(t, err)
		keysAfter := func(d time.Duration) (keys []string) {
			f := fixture{t, ctx, c.Host(0).DB("acme")}
			stop := f.tick(stream.Every(time.Minute))
			time.Sleep(d)
			stop()
			for _, m := range f.messages("in") {
				keys = append(keys, m.IdempotencyKey())
			}
			return keys
		}
		require.Len(t, keysAfter(70*time.Second), 1)
		then := time.Now()
		before := keysAfter(time.Minute)
		require.Len(t, before, 2)
		require.NotEqual(t, before[0], before[1])

		_, err = c.Host(0).RestoreGroup(ctx, kv.GroupRestore{Name: "acme", Time: then, Replace: true})
		require.NoError(t, err)
		require.Equal(t, before, keysAfter(5*time.Second))
	})
}

func TestTicksShareNoIdempotencyKeyWithOtherClustersOrForwardedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clusters []fixture
		for range 2 {
			clusters = append(clusters, fixture{t, t.Context(), kvtest.New(t, 1).Store(0)})
		}
		for _, f := range clusters {
			defer f.tick(stream.Every(time.Minute))()
		}
		time.Sleep(90 * time.Second)
		tick := clusters[0].messages("in")[0]
		require.NotEqual(t, tick.IdempotencyKey(), clusters[1].messages("in")[0].IdempotencyKey())

		forward := model.AppendMessage("out", tick)
		child := model.AppendMessage("in", model.Message{Headers: tick.Headers, Body: []byte("child")})
		_, err := clusters[0].db.Txn(t.Context(), kv.Do(forward, forward, child))
		require.NoError(t, err)
		out := clusters[0].messages("out")
		require.NotEqual(t, out[0].IdempotencyKey(), out[1].IdempotencyKey())
		require.NotEqual(t, tick.IdempotencyKey(), clusters[0].messages("in")[1].IdempotencyKey())
	})
}
