package server_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func doing(ops ...model.Op) *rpc.TxnArgs { return &rpc.TxnArgs{Txn: model.Do(ops...)} }

// awaitingAt is a read of the stream a/s that would wait for a day.
func awaitingAt(offset uint64) *rpc.ReadStreamArgs {
	opts := model.StreamReadOptions{Offset: offset, Wait: 24 * time.Hour}
	return &rpc.ReadStreamArgs{Stream: "a/s", StreamReadOptions: opts}
}

// beginRead sends a read, and returns once the node waits or has answered.
func (c *testCluster) beginRead(n *testNode, args *rpc.ReadStreamArgs) <-chan error {
	ctx, ended := c.context(), make(chan error, 1)
	go func() { ended <- n.conn.Call(ctx, "kv", rpc.VerbReadStream, args, &rpc.StreamPage{}) }()
	time.Sleep(200 * time.Millisecond)
	synctest.Wait()
	return ended
}

func TestRemoteReadsOfAStreamEqualEmbeddedOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		ctx, remote := c.context(), c.Client()
		_, follows := c.leader("kv")
		message := model.Message{Key: b("k"), Headers: []model.Header{{Name: "h", Value: "\xff"}}, Body: b("body")}
		for want := range uint64(2) {
			var result rpc.TxnResult
			require.NoError(t, follows.conn.Await(ctx, rpc.Timeouts{}, true, "kv", rpc.VerbTxn,
				doing(model.AppendMessage("s", message)), &result), "a follower forwards it")
			require.Equal(t, want, result.Results[0].Offset)
		}
		want, err := c.Store(0).ReadStream(ctx, "s", model.StreamReadOptions{})
		require.NoError(t, err)
		require.Len(t, want.Messages, 2)
		got, err := remote.ReadStream(ctx, "s", model.StreamReadOptions{})
		require.NoError(t, err)
		require.Equal(t, want.Messages, got.Messages)
		require.Equal(t, want.Info, got.Info)

		_, err = remote.Stream("missing").Info(ctx)
		require.ErrorIs(t, err, client.ErrNoStream)
		_, err = remote.ReadStream(ctx, "s", model.StreamReadOptions{Generation: want.Info.Generation + 1})
		require.ErrorIs(t, err, client.ErrStreamDeleted)
		require.Equal(t, rpc.CodeBadRequest, refused(c, follows, "log", rpc.VerbStreams, &rpc.StreamsArgs{}).Code)
		require.Equal(t, rpc.CodeBadRequest, refused(c, follows, "kv", rpc.VerbReadStream, &rpc.ReadStreamArgs{}).Code)

		_, _, metrics := fetch(t, c.nodes[0], "/metrics")
		require.Contains(t, metrics, `ledgerkv_streams{group="kv"} 1`+"\n")
		require.Contains(t, metrics, `ledgerkv_stream_messages{group="kv"} 2`+"\n")
		require.Contains(t, metrics, fmt.Sprintf(`ledgerkv_stream_bytes{group="kv"} %d`+"\n", want.Info.Bytes))
		require.NotContains(t, metrics, `ledgerkv_streams{group="log"}`)
	})
}

// The wait of a read is longer than any timeout of its client, and survives the loss of its node.
func TestAWaitingReaderMovesToAnotherNode(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*testCluster){
		"crash":     func(c *testCluster) { c.Crash(0) },
		"partition": func(c *testCluster) { c.Cut(0, 1); c.Cut(0, 2); c.Cut(1, 0); c.Cut(2, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3)
				ctx := c.context()
				remote := c.ClientWith(client.Options{AttemptTimeout: time.Second, RetryTimeout: 8 * time.Second})
				var page model.StreamPage
				ended := make(chan error, 1)
				go func() {
					var err error
					page, err = remote.ReadStream(ctx, "s", model.StreamReadOptions{Wait: time.Hour})
					ended <- err
				}()
				time.Sleep(9 * time.Second)
				_, err := c.Store(0).Txn(ctx, model.Do(model.SetRetention("s", model.Retention{})))
				require.NoError(t, err)
				fault(c)
				require.Eventually(t, func() bool {
					leader := c.Store(1).Group().Role().Leader
					return leader != "" && leader != c.ID(0)
				}, patience, 100*time.Millisecond)
				_, err = c.Store(1).Stream("s").Append(ctx, b("after"))
				require.NoError(t, err)
				require.NoError(t, <-ended)
				require.Equal(t, b("after"), page.Messages[0].Body)
			})
		})
	}
}

func TestAWaitForMessagesIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.nodes[0]
		began := time.Now()
		var empty rpc.StreamPage
		require.NoError(t, n.conn.Call(t.Context(), "kv", rpc.VerbReadStream, awaitingAt(0), &empty))
		require.Empty(t, empty.Messages)
		require.InDelta(t, rpc.MaxStreamWait, time.Since(began), float64(time.Second/2))

		began = time.Now()
		page, err := c.Client().ReadStream(c.context(), "a/s", model.StreamReadOptions{Wait: 5 * time.Second})
		require.NoError(t, err)
		require.Empty(t, page.Messages)
		require.InDelta(t, 5*time.Second, time.Since(began), float64(time.Second/2))

		ended := c.beginRead(n, awaitingAt(0))
		_, _, metrics := fetch(t, n, "/metrics")
		require.Contains(t, metrics, `ledgerkv_request_seconds_count{verb="read stream"} 0`+"\n", "a wait is no latency")
		require.Contains(t, metrics, `ledgerkv_memory_budget_used_bytes{pool="requests"} 0`+"\n")
		require.NotContains(t, metrics, `ledgerkv_memory_budget_used_bytes{pool="streams"} 0`+"\n")
		stopped := make(chan error, 1)
		go func() { stopped <- n.server.Shutdown(context.Background()) }()
		require.ErrorContains(t, <-ended, "closed", "a node that stops sends its readers elsewhere")
		require.NoError(t, <-stopped)
	})
}

func TestAWaitingReaderLosesItsRight(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0], "read kv:a/*")
		ended := c.beginRead(alice, awaitingAt(0))
		call[rpc.ChangeAccessResult](c, root, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetUser(access.User{Name: "alice"})))
		call[rpc.TxnResult](c, root, "kv", rpc.VerbTxn, doing(model.Append("a/s", b("secret"))))
		require.ErrorContains(t, <-ended, `the user alice may not read the stream "a/s"`)
	})
}

func TestAnIdleReaderDoesNotPoll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		remote := c.Client()
		ended := make(chan error, 1)
		go func() {
			_, err := remote.ReadStream(t.Context(), "s", model.StreamReadOptions{Wait: time.Hour})
			ended <- err
		}()
		time.Sleep(3 * time.Minute)
		_, _, metrics := fetch(t, c.nodes[0], "/metrics")
		answered := regexp.MustCompile(`(?m)^ledgerkv_requests_total{verb="read stream",code="ok"} (\d+)$`)
		require.Equal(t, "1", answered.FindStringSubmatch(metrics)[1])

		_, err := c.Store(0).Stream("s").Append(c.context(), nil)
		require.NoError(t, err)
		time.Sleep(100 * time.Millisecond)
		require.Len(t, ended, 1)
		require.NoError(t, <-ended)
	})
}

func TestAnIdleReaderLearnsThatItHasLostItsRight(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0], "read kv:a/*")
		ended := c.beginRead(alice, awaitingAt(0))
		call[rpc.ChangeAccessResult](c, root, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetUser(access.User{Name: "alice"})))
		time.Sleep(3 * time.Second)
		require.Len(t, ended, 1)
		require.ErrorContains(t, <-ended, `the user alice may not read the stream "a/s"`)
	})
}

func TestQuotasCoverStreams(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0], "read,write kv:a/*")
		call[rpc.ChangeAccessResult](c, root, "kv", rpc.VerbChangeAccess, toAccess(
			access.SetUserQuota(access.UserQuota{User: "alice", MaxWatches: 1, WriteRate: 1000}),
			access.SetQuota(access.Quota{Prefix: b("a/slow"), Rate: 1})))

		large := model.Message{Headers: []model.Header{{Name: "h", Value: string(make([]byte, 10_000))}}}
		call[rpc.TxnResult](c, alice, "kv", rpc.VerbTxn, doing(model.AppendMessage("a/s", large)))
		require.Equal(t, rpc.CodeBusy, refused(c, alice, "kv", rpc.VerbTxn, doing(model.Append("a/s", nil))).Code)

		slow := &rpc.ReadStreamArgs{Stream: "a/slow"}
		require.Equal(t, rpc.CodeNoStream, refused(c, alice, "kv", rpc.VerbReadStream, slow).Code)
		require.Equal(t, rpc.CodeBusy, refused(c, alice, "kv", rpc.VerbReadStream, slow).Code)

		const most = 1 + 64
		ctx, ended := c.context(), make(chan error, most)
		for range most {
			go func() { ended <- alice.conn.Call(ctx, "kv", rpc.VerbReadStream, awaitingAt(1), &rpc.StreamPage{}) }()
		}
		time.Sleep(200 * time.Millisecond)
		require.Equal(t, rpc.CodeQuota, refused(c, alice, "kv", rpc.VerbReadStream, awaitingAt(1)).Code)
		require.Len(t, call[rpc.StreamPage](c, alice, "kv", rpc.VerbReadStream, awaitingAt(0)).Messages, 1)
		call[rpc.TxnResult](c, root, "kv", rpc.VerbTxn, doing(model.Append("a/s", nil)))
		for range most {
			require.NoError(t, <-ended)
		}
		brief := awaitingAt(2)
		brief.Wait = time.Second
		require.Empty(t, call[rpc.StreamPage](c, alice, "kv", rpc.VerbReadStream, brief).Messages)
	})
}

func TestATenantStaysWithinTheDefaultRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0], "read,write kv:a/*")
		set := func(keepFor time.Duration, keepBytes uint64) *rpc.TxnArgs {
			r := model.Retention{KeepFor: keepFor, KeepBytes: keepBytes}
			return doing(model.Nested(model.Do(model.SetRetention("a/s", r))))
		}
		call[rpc.TxnResult](c, alice, "kv", rpc.VerbTxn, set(0, 0))
		most := model.Retention{KeepFor: time.Hour, KeepBytes: 100}
		call[rpc.TxnResult](c, root, "kv", rpc.VerbTxn, doing(model.SetDefaultRetention(most)))
		listing := &rpc.StreamsArgs{StreamListOptions: model.StreamListOptions{Prefix: "a/"}}
		require.Equal(t, most, call[rpc.StreamList](c, alice, "kv", rpc.VerbStreams, listing).DefaultRetention)
		for _, args := range []*rpc.TxnArgs{set(0, 100), set(time.Hour, 0), set(2*time.Hour, 100), set(time.Hour, 101)} {
			c.denied(alice, "kv", rpc.VerbTxn, args, "beyond the store's default retention")
			call[rpc.TxnResult](c, root, "kv", rpc.VerbTxn, args)
		}
		call[rpc.TxnResult](c, alice, "kv", rpc.VerbTxn, set(time.Hour, 100))
	})
}

func TestAWaitForManyStreamsNeedsMemoryAndTheRightToEach(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.nodes[0]
		args := &rpc.WaitStreamsArgs{StreamWaitOptions: model.StreamWaitOptions{Wait: time.Hour}}
		for i := range 500 {
			args.Cursors = append(args.Cursors, model.StreamCursor{Stream: fmt.Sprint("a/", i)})
		}
		ended := make(chan error, 1)
		begin := func(ctx context.Context, n *testNode) {
			go func() { ended <- n.conn.Call(ctx, "kv", rpc.VerbWaitStreams, args, &rpc.WaitStreamsResult{}) }()
		}
		held := func() (bytes float64) {
			time.Sleep(time.Second)
			_, _, metrics := fetch(t, n, "/metrics")
			_, value, _ := strings.Cut(metrics, `ledgerkv_memory_budget_used_bytes{pool="streams"} `)
			_, err := fmt.Sscan(value, &bytes)
			require.NoError(t, err)
			return bytes
		}
		ctx, cancel := context.WithCancel(c.context())
		begin(ctx, n)
		require.Greater(t, held(), 500.0*rpc.ElementBytes)
		cancel()
		require.Error(t, <-ended)
		require.Zero(t, held())

		root, alice := c.addUsers(n, "read kv:a/*")
		mixed := *args
		mixed.MaxBytes = 1 << 20
		mixed.Cursors = []model.StreamCursor{{Stream: "a/0"}, {Stream: "b/0"}, {Stream: "a/1"}}
		c.denied(alice, "kv", rpc.VerbWaitStreams, &mixed, `may not read the stream "b/0"`)
		begin(c.context(), alice)
		time.Sleep(time.Second)
		require.Empty(t, ended)
		call[rpc.ChangeAccessResult](c, root, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetUser(access.User{Name: "alice"})))
		require.ErrorContains(t, <-ended, "the user alice may not read the stream")
	})
}

func TestAFetchTakesOnlyTheMemoryThatIsFree(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := newCluster(t, 1).Store(0)
		opts := model.StreamWaitOptions{MaxBytes: 4 << 20}
		for i := range 16 {
			opts.Cursors = append(opts.Cursors, model.StreamCursor{Stream: fmt.Sprint(i)})
			_, err := store.Txn(t.Context(), model.Do(model.Append(fmt.Sprint(i), make([]byte, 60<<10))))
			require.NoError(t, err)
		}
		memory := budget.New(64 << 20)
		fetched := func() int {
			hold := memory.Conn(func() {}).Hold(1)
			found, err := store.WaitStreams(context.WithValue(t.Context(), budget.Key{}, &hold), opts)
			require.NoError(t, err)
			return len(found.Fetched)
		}
		require.Equal(t, 16, fetched())
		stats := memory.Stats()
		require.Greater(t, stats.Used["answers"], 16*60<<10)

		other := memory.Conn(func() {}).Hold(1)
		_, err := budget.Read(t.Context(), &other, func() (bool, error) {
			return other.Charge(0, stats.Size["answers"]-stats.Used["answers"]-600<<10), nil
		})
		require.NoError(t, err)
		require.InDelta(t, 8, fetched(), 2)
	})
}
