package logging_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/slogtest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/logging"
)

// gate is a writer whose reader has stopped until open is closed. It tells of each write that has
// begun.
type gate struct {
	open  chan struct{}
	begun chan struct{}

	mu sync.Mutex
	b  bytes.Buffer
}

func newGate() *gate { return &gate{open: make(chan struct{}), begun: make(chan struct{}, 1<<14)} }

func (g *gate) Write(p []byte) (int, error) {
	g.begun <- struct{}{}
	<-g.open
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.b.Write(p)
}

func (g *gate) lines() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return strings.Split(strings.TrimSpace(g.b.String()), "\n")
}

// bare leaves the time out.
func bare(w io.Writer, level slog.Leveler) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
		if len(groups) == 0 && a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}

// TestHandlerContract: slog's own handlers print groups, attributes, times and values the same way
// through a queue.
func TestHandlerContract(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	log, flush := logging.Queued(slog.New(slog.NewJSONHandler(&b, nil)))
	require.NoError(t, slogtest.TestHandler(log.Handler(), func() []map[string]any {
		flush()
		var all []map[string]any
		for d := json.NewDecoder(&b); ; {
			var m map[string]any
			if err := d.Decode(&m); err != nil {
				require.ErrorIs(t, err, io.EOF)
				return all
			}
			all = append(all, m)
		}
	}))
}

// changing is a value that changes after it was logged.
type changing struct{ n int }

func (c *changing) String() string { return fmt.Sprint("at ", c.n) }

// valuer is one that says itself what is to be logged.
type valuer struct{ n *int }

func (v valuer) LogValue() slog.Value { return slog.IntValue(*v.n) }

// TestLinesSayWhatWas: a line that waits shows the values of the moment in which it was logged, and
// errors are still errors.
func TestLinesSayWhatWas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		log, flush := logging.Queued(bare(g, nil))
		log.Info("first")
		<-g.begun
		c, n, m := &changing{1}, 1, map[string]int{"a": 1}
		log.Info("second", "pointer", c, "valuer", valuer{&n}, "map", m, slog.Group("group", "pointer", c),
			"nil", (*changing)(nil), "err", io.EOF)
		c.n, n, m["a"] = 2, 2, 2
		close(g.open)
		flush()
		require.Equal(t, []string{
			"level=INFO msg=first",
			`level=INFO msg=second pointer="at 1" valuer=1 map=map[a:1] group.pointer="at 1" nil=<nil> err=EOF`,
		}, g.lines())
	})
}

// TestReaderThatStops: logging does not block, memory is bounded, and errors are queued when other
// lines are dropped. Once the reader resumes, it learns how many lines are missing.
func TestReaderThatStops(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		log, flush := logging.Queued(bare(g, slog.LevelInfo))
		log.Info("first")
		<-g.begun
		before := logging.Dropped()
		const many = 20_000
		for i := range many {
			log.Info("line", "i", i)
		}
		log.Warn("a warning finds room")
		log.Error("an error finds room")
		log.Info("info finds none")
		lost := int(logging.Dropped() - before) // other tests of this process drop nothing
		require.Greater(t, lost, many/2)
		require.Less(t, lost, many)

		close(g.open)
		flush()
		lines := g.lines()
		kept := many + 1 - lost
		require.Len(t, lines, 1+kept+3)
		for i := range kept {
			require.Equal(t, fmt.Sprintf("level=INFO msg=line i=%d", i), lines[1+i])
		}
		require.Equal(t, []string{`level=WARN msg="a warning finds room"`, `level=ERROR msg="an error finds room"`,
			fmt.Sprintf(`level=WARN msg="log lines are missing here: they were dropped, as the log output was too slow" lines=%d`, lost)}, lines[1+kept:])
		log.Info("and on it goes")
		flush()
		require.Equal(t, `level=INFO msg="and on it goes"`, g.lines()[len(lines)])
	})
}

// locked is a handler that holds a lock while it writes and takes it to say what it wants, as klog
// does.
type locked struct {
	*sync.Mutex
	slog.Handler
}

func (l locked) Enabled(ctx context.Context, level slog.Level) bool {
	l.Lock()
	defer l.Unlock()
	return l.Handler.Enabled(ctx, level)
}

func (l locked) Handle(ctx context.Context, r slog.Record) error {
	l.Lock()
	defer l.Unlock()
	return l.Handler.Handle(ctx, r)
}

// TestHandlerThatLocks: whether a level is wanted is not asked either where a loop would wait for
// the answer.
func TestHandlerThatLocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		log, flush := logging.Queued(slog.New(locked{new(sync.Mutex), bare(g, nil).Handler()}))
		log.Info("first")
		<-g.begun
		log.Debug("unwanted")
		log.Info("second")
		close(g.open)
		flush()
		require.Equal(t, []string{"level=INFO msg=first", "level=INFO msg=second"}, g.lines())
	})
}

// TestLevelsCanBeChanged while the program runs.
func TestLevelsCanBeChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b bytes.Buffer
		var level slog.LevelVar
		log, flush := logging.Queued(bare(&b, &level))
		log.Debug("unwanted")
		flush()
		require.False(t, log.Enabled(context.Background(), slog.LevelDebug))
		require.True(t, log.Enabled(context.Background(), slog.LevelInfo))
		level.Set(slog.LevelDebug)
		time.Sleep(time.Second)
		log.Debug("wanted")
		flush()
		log.Debug("and again")
		flush()
		require.Equal(t, "level=DEBUG msg=wanted\nlevel=DEBUG msg=\"and again\"\n", b.String())
	})
}

// TestOneQueue: wrapping a queued logger creates no second queue, and no duty to flush the first.
func TestOneQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		log, flush := logging.Queued(bare(g, nil))
		again, nothing := logging.Queued(log.With("node", "n1").WithGroup("g"))
		again.Info("first", "a", 1)
		<-g.begun
		log.Info("second")
		again.Info("third", "a", 1)
		nothing() // or it would wait
		close(g.open)
		flush()
		require.Equal(t, []string{
			"level=INFO msg=first node=n1 g.a=1", "level=INFO msg=second",
			"level=INFO msg=third node=n1 g.a=1",
		}, g.lines())
		silent := slog.New(slog.DiscardHandler)
		same, _ := logging.Queued(silent)
		require.Same(t, silent, same)
	})
}

// TestManyAtATime: each of many goroutines finds its lines in its order.
func TestManyAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b bytes.Buffer
		log, flush := logging.Queued(bare(&b, nil))
		const loops, each = 8, 200
		var all sync.WaitGroup
		for i := range loops {
			all.Go(func() {
				log := log.With("loop", i)
				for j := range each {
					log.Error("line", "j", j, "err", errors.New("x"))
					if j%50 == 0 {
						flush()
					}
				}
			})
		}
		all.Wait()
		flush()
		next := [loops]int{}
		for l := range strings.Lines(b.String()) {
			var loop, j int
			_, err := fmt.Sscanf(l, "level=ERROR msg=line loop=%d j=%d err=x", &loop, &j)
			require.NoError(t, err)
			require.Equal(t, next[loop], j)
			next[loop]++
		}
		for _, n := range next {
			require.Equal(t, each, n)
		}
	})
}

// BenchmarkLine is what a line costs the loop that logs it, beside what it costs when the handler
// is called at once.
func BenchmarkLine(b *testing.B) {
	direct := slog.New(slog.NewTextHandler(io.Discard, nil)).With("group", "kv")
	queued, flush := logging.Queued(direct)
	defer flush()
	for name, log := range map[string]*slog.Logger{"direct": direct, "queued": queued} {
		for level, l := range map[string]slog.Level{"error": slog.LevelError, "unwanted": slog.LevelDebug} {
			b.Run(name+"/"+level, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					log.Log(context.Background(), l, "refusing the leader's entries", "err", io.EOF, "from", "n2", "index", 7)
				}
			})
		}
	}
}

func TestAnErrorThatPanicsIsLoggedAsText(t *testing.T) {
	var b bytes.Buffer
	log, flush := logging.Queued(bare(&b, nil))
	log.Info("failed", "err", (*strconv.NumError)(nil))
	flush()
	require.Contains(t, b.String(), `err="a nil pointer of type *strconv.NumError"`)
}
