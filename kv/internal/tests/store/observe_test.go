package store_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

type jsonLine = map[string]any

func parseJSONLines(t *testing.T, text []byte) (lines []jsonLine) {
	for line := range bytes.Lines(text) {
		var parsed jsonLine
		require.NoError(t, json.Unmarshal(line, &parsed), "%s", line)
		lines = append(lines, parsed)
	}
	return lines
}

// observed collects the log and the traces of a cluster.
type observed struct {
	mu     sync.Mutex
	log    []byte
	traces map[string]map[string]time.Duration // the last one by "port op", by phase
}

func (o *observed) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.log = append(o.log, p...)
	return len(p), nil
}

func (o *observed) takeSlow(t *testing.T) (slow []jsonLine) {
	synctest.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, line := range parseJSONLines(t, o.log) {
		if line["msg"] == "slow request" {
			slow = append(slow, line)
		}
	}
	o.log = nil
	return slow
}

func (o *observed) trace(_ context.Context, op string, start time.Time) func(kv.Trace) {
	return func(trace kv.Trace) {
		phases, at := map[string]time.Duration{}, start
		for _, p := range trace.Phases {
			phases["gaps"] += p.Start.Sub(at).Abs()
			phases[p.Name], at = p.End.Sub(p.Start), p.End
		}
		phases["gaps"] += trace.End.Sub(at).Abs()
		o.mu.Lock()
		defer o.mu.Unlock()
		o.traces[trace.Port+" "+op] = phases
	}
}

func (o *observed) phases(t *testing.T, name string) map[string]time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	require.Contains(t, o.traces, name)
	require.Zero(t, o.traces[name]["gaps"], "the phases cover the request")
	return o.traces[name]
}

func TestTracesShowWhereTheTimeWent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 40 * time.Millisecond
		o, ctx, key := &observed{traces: map[string]map[string]time.Duration{}}, t.Context(), []byte("k")
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: roundTrip / 2,
			Configure: func(_ int, opts *kv.HostOptions) { opts.Observe.Tracer = o.trace }})
		remote := c.Client()
		for port, db := range map[string]model.DB{"embedded": c.Store(0), "client": remote} {
			_, err := db.Put(ctx, key, nil)
			require.NoError(t, err)
			phases := o.phases(t, port+" put")
			for _, name := range []string{"queue", "flush", "quorum", "apply"} {
				require.Contains(t, phases, name, port)
			}
			require.GreaterOrEqual(t, phases["quorum"], roundTrip, port)

			_, err = db.Get(ctx, key)
			require.NoError(t, err)
			require.GreaterOrEqual(t, o.phases(t, port+" get")["round"], roundTrip, port)
			require.Contains(t, o.phases(t, port+" get"), "read", port)
		}
		for port, log := range map[string]model.Log{"embedded": c.Log(0), "client": remote.Log("log")} {
			_, err := log.Append(ctx, key)
			require.NoError(t, err)
			require.GreaterOrEqual(t, o.phases(t, port+" append")["quorum"], roundTrip, port)
		}
		_, err := c.Store(1).Put(ctx, key, nil)
		require.NoError(t, err)
		require.GreaterOrEqual(t, o.phases(t, "embedded put")["forward"], 2*roundTrip)
	})
}

func TestAWatchThatIsCanceledAsItStartsIsNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: 20 * time.Millisecond})
		hosttest.Put(t, c.Store(0), "k")
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		for _, err := range c.Store(0).Watch(ctx, kv.WatchOptions{Prefix: []byte("k")}) {
			require.ErrorIs(t, err, context.Canceled)
		}
		page := httptest.NewRecorder()
		c.Host(0).Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		require.Contains(t, page.Body.String(), `{port="embedded",verb="watch",code="ok"} 1`+"\n")
	})
}

func TestSlowRequestsAreLoggedAndNormalWaitsAreNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, ctx := &observed{}, t.Context()
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.Logger, opts.Observe.SlowRequest = slog.New(slog.NewJSONHandler(o, nil)), 200*time.Millisecond
		}})
		put := func(timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			_, err := c.Store(0).Put(ctx, []byte("a\x1b[2J/token"), []byte("secret"))
			return err
		}
		require.NoError(t, put(time.Second))
		wait := model.StreamReadOptions{Wait: 2 * time.Second}
		_, err := c.Store(0).ReadStream(ctx, "idle", wait)
		require.NoError(t, err)
		remote := c.Client()
		_, err = remote.ReadStream(ctx, "idle", wait)
		require.NoError(t, err)
		watching, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		for range remote.Watch(watching, model.WatchOptions{Prefix: []byte("idle")}) {
		}
		require.Empty(t, o.takeSlow(t))

		c.Isolate(0)
		require.ErrorIs(t, put(300*time.Millisecond), kv.ErrUncertain)
		slow := o.takeSlow(t)
		require.Len(t, slow, 1)
		require.Subset(t, slow[0], jsonLine{"op": "put", "port": "embedded", "key": `a\x1b[2J/...`, "outcome": "uncertain"})
		require.InDelta(t, 300, slow[0]["quorum_ms"], 11)

		time.Sleep(time.Minute) // The node has resigned.
		var burst sync.WaitGroup
		for range 25 {
			burst.Go(func() { _ = put(time.Second) })
		}
		burst.Wait()
		require.Len(t, o.takeSlow(t), 10)
		time.Sleep(time.Minute)
		require.Error(t, put(time.Second))
		slow = o.takeSlow(t)
		require.EqualValues(t, 15, slow[0]["omitted"])
		require.InDelta(t, 1000, slow[0]["leader_ms"], 11)
	})
}

func TestAuditLogRecordsChangesAndSurvivesRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
			if i == 0 {
				opts.Observe = kv.ObserveOptions{AuditLog: path, FullKeys: true}
			}
		}})
		ctx, store, remote, secret := t.Context(), c.Store(0), c.Client(), []byte("secret")
		check := func(_ any, err error) { t.Helper(); require.NoError(t, err) }
		check(remote.Put(ctx, []byte("a\xff\\"), secret))
		check(remote.Get(ctx, []byte("a\xff\\")))
		check(store.CompareAndSwap(ctx, []byte("b"), 77, secret)) // changes nothing
		check(remote.Txn(ctx, model.If(model.ModRevision([]byte("b")).Equals(77)).
			Then(model.Put([]byte("then"), secret)).Else(model.Put([]byte("else"), secret), model.Delete([]byte("b")))))
		require.NoError(t, os.Rename(path, path+".1"))
		require.NoError(t, c.Host(0).ReopenAuditLog())
		require.NoError(t, store.GrantID(ctx, 7, time.Hour))
		check(store.PutWith(ctx, []byte("leased"), secret, kv.PutOptions{Lease: 7}))
		require.NoError(t, remote.Revoke(ctx, 7))
		check(store.DeletePrefix(ctx, []byte("e")))
		check(store.ChangeAccess(ctx, 0, access.SetUser(access.User{Name: "root", Roles: []string{"admin"}})))
		_, err := remote.Put(ctx, []byte("forbidden"), secret)
		require.ErrorIs(t, err, client.ErrDenied)
		c.Isolate(0)
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		_, err = store.Put(short, []byte("maybe"), secret)
		require.ErrorIs(t, err, kv.ErrUncertain)
	})
	old, err := os.ReadFile(path + ".1")
	require.NoError(t, err)
	current, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NotContains(t, string(old)+string(current), "secret")
	require.Contains(t, string(current), "leased")
	var got []string
	for i, line := range parseJSONLines(t, append(old, current...)) {
		require.EqualValues(t, i+1, line["seq"])
		require.Equal(t, line["port"] == "client", line["address"] != nil)
		summary, err := json.Marshal([]any{line["event"], line["port"], line["outcome"], line["revision"],
			line["changes"], line["what"]})
		require.NoError(t, err)
		got = append(got, strings.NewReplacer(",null", "", `"`, "").Replace(string(summary)))
	}
	require.Equal(t, []string{
		`[start]`,
		`[request,client,ok,1,[{key:a\\xff\\\\,op:put}]]`,
		`[request,client,ok,2,[{key:else,op:put},{deleted:0,key:b,op:delete}]]`,
		`[request,embedded,ok,3,[{key:leased,lease:7,op:put}]]`,
		`[request,client,ok,4,[{lease:7,op:revoke}]]`,
		`[request,embedded,ok,5,[{deleted:1,from:e,op:delete_range,to:f}]]`,
		`[request,embedded,ok,set user \root\: roles [admin]]`,
		`[request,client,denied,[{key:forbidden,op:write}]]`,
		`[request,embedded,uncertain,[{key:maybe,op:put}]]`,
		`[stop]`,
	}, got)
}

func TestLogsShowOnlyThePrefixOfAKey(t *testing.T) {
	for _, full := range []bool{false, true} {
		path := filepath.Join(t.TempDir(), "audit.log")
		o := &observed{}
		synctest.Test(t, func(t *testing.T) {
			c := kvtest.NewWith(t, 3, kvtest.Options{Latency: time.Millisecond, Configure: func(i int, opts *kv.HostOptions) {
				if i == 0 {
					opts.Node.Logger = slog.New(slog.NewJSONHandler(o, nil))
					opts.Observe = kv.ObserveOptions{AuditLog: path, SlowRequest: 1, FullKeys: full}
				}
			}})
			ctx := t.Context()
			keys := []string{"TOKEN", "/TOKEN", "sessions/TOKEN/a", "session:TOKEN/a", "/registry/TOKEN"}
			for _, db := range []model.DB{c.Store(0), c.Client()} {
				for _, key := range keys {
					time.Sleep(time.Minute) // The logs have rate limits.
					_, err := db.Txn(ctx, model.If().Then(model.Put([]byte(key), nil)))
					require.NoError(t, err)
					_, err = db.DeletePrefix(ctx, []byte(key))
					require.NoError(t, err)
				}
			}
			_, err := c.Store(0).ChangeAccess(ctx, 0, setAdmin("root"), access.SetUser(access.User{Name: "app"}), setToken("app"))
			require.NoError(t, err)
			app := clientOf(c, "app")
			for _, key := range keys {
				time.Sleep(time.Minute)
				_, err = app.Put(ctx, []byte(key), nil)
				require.ErrorContains(t, err, key, "the caller is told its key")
				time.Sleep(time.Minute)
				_, err = app.DeletePrefix(ctx, []byte(key))
				require.ErrorIs(t, err, client.ErrDenied)
			}
		})
		audit, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Contains(t, string(o.log), "may not write")
		for _, log := range []string{string(o.log), string(audit)} {
			require.Equal(t, full, strings.Contains(log, "TOKE"), log)
			require.Equal(t, full, strings.Contains(log, `"key":"sessions/TOKEN/a"`))
			for _, shown := range []string{"...", "sessions/...", "session:...", "/registry/..."} {
				require.Equal(t, !full, strings.Contains(log, `"key":"`+shown+`"`), shown)
			}
		}
	}
}

func TestAnAuditLogThatCannotBeOpenedFailsTheStart(t *testing.T) {
	_, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler),
		Observe: kv.ObserveOptions{AuditLog: "missing/audit.log"}})
	require.ErrorIs(t, err, os.ErrNotExist)
	require.ErrorContains(t, err, "opening the audit log")
}

func TestAuditLogRecordsAProgramsOwnAdministration(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	synctest.Test(t, func(t *testing.T) {
		format := uint32(config.HighestFormat)
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
			opts.Node.Format = format
			if i == 0 && format > config.HighestFormat {
				opts.Observe.AuditLog = path
			}
		}})
		format++ // A new cluster would begin at that format.
		for i := range c.Size() {
			c.Restart(i)
		}
		c.SetLeader(0)
		time.Sleep(10 * time.Second) // Until a restarted member has connected, the leader knows its old format.
		ctx, host, store := t.Context(), c.Host(0), c.Store(0)
		for range 2 { // The second calls change nothing.
			require.NoError(t, store.RaiseFormat(ctx, config.HighestFormat+1))
			host.Undrain()
		}
		require.Error(t, store.Transfer(ctx, "stranger"))
		require.NoError(t, store.Transfer(ctx, c.ID(1)))
		require.NoError(t, host.Drain(ctx))
		host.Undrain()

		c.SetLeader(0)
		c.Isolate(0)
		short, cancel := context.WithTimeout(ctx, time.Millisecond)
		defer cancel()
		require.ErrorIs(t, store.Transfer(short, c.ID(2)), context.DeadlineExceeded)
	})
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	var got [][]any
	for _, line := range parseJSONLines(t, text) {
		if line["port"] == "embedded" {
			got = append(got, []any{line["op"], line["group"], line["what"], line["outcome"]})
		}
	}
	require.Equal(t, [][]any{
		{"raise format", "kv", fmt.Sprint("to ", config.HighestFormat+1), "ok"},
		{"transfer", "kv", "to n2", "ok"},
		{"drain", nil, "drain", "ok"},
		{"drain", nil, "undrain", "ok"},
		{"transfer", "kv", "to n3", "uncertain"},
	}, got)
}
