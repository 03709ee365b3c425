package kvmachine

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func consumerAt(name string, generation, offset uint64) model.Op {
	return model.Put([]byte("@consumers/"+name+"/offset"),
		fmt.Appendf(nil, `{"generation":%d,"offset":%d}`, generation, offset))
}

func TestConsumedMessagesStayForAConsumerThatGetsInFirst(t *testing.T) {
	t.Parallel()
	put := func(key, value string) model.Op { return model.Put([]byte("@consumers/s%40@"+key), []byte(value)) }
	for name, c := range map[string]struct {
		meanwhile   model.Op
		first, then uint64
	}{
		"advances":         {consumerAt("s%40@a", 0, 3), 2, 3},
		"another stream's": {consumerAt("s@a", 0, 0), 2, 2},
		"moved back":       {consumerAt("s%40@a", 0, 1), 0, 1},
		"created":          {consumerAt("s%40@a0", 0, 1), 0, 1},
		"starting":         {put("a-/instances/1", ""), 0, 0},
		"old generation":   {consumerAt("s%40@b", 99, 3), 0, 0},
		"beyond the end":   {consumerAt("s%40@b", 0, 4), 0, 0},
		"invalid":          {put("b/offset", `{"generation":0,"offset":3,`), 0, 0},
		"deleted":          {model.DeletePrefix([]byte("@consumers/")), 0, 0},
		"turned off":       {model.SetRetention("s@", model.Retention{}), 0, 0},
	} {
		l := newLogged(t)
		l.format = FormatMoves
		l.ops(model.SetRetention("s@", model.Retention{RemoveConsumed: true}), appendTo("s@", "0"))
		l.index(1)
		l.ops(appendTo("s@", "1"), appendTo("s@", "2"), consumerAt("s%40@a", l.info("s@").Generation, 2))
		var w streamSweeper
		entry, err := w.step(l.Machine, l, 1<<20)
		require.NoError(t, err)
		l.ops(c.meanwhile)
		revision := l.Revision()
		require.Nil(t, l.do(entry))
		require.Equal(t, c.first, l.info("s@").First, name)
		l.sweep(&w)
		require.Equal(t, c.then, l.info("s@").First, name)
		require.Equal(t, revision, l.Revision())
	}
}

// sweep runs a sweeper until it rests.
func (l *logged) sweep(w *streamSweeper) {
	for steps := 0; !w.swept(l.Machine); steps++ {
		require.Less(l.t, steps, 20)
		entry, err := w.step(l.Machine, l, 1<<10)
		require.NoError(l.t, err)
		require.LessOrEqual(l.t, len(entry), 1<<10)
		if entry != nil {
			require.Nil(l.t, l.do(entry))
		}
	}
}

func TestASweepReachesEveryStreamAfterALostEntry(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	l.format = FormatMoves
	l.ops(model.SetDefaultRetention(model.Retention{RemoveConsumed: true}))
	for i := range 100 {
		name := fmt.Sprint(i)
		l.ops(appendTo(name, ""), appendTo(name, ""), consumerAt(name+"@c", 0, 1))
	}
	var w streamSweeper
	_, err := w.step(l.Machine, l, 1<<10)
	require.NoError(t, err)
	l.sweep(&w)
	require.EqualValues(t, 100, StreamTotals(l.Machine).Messages)
}

func TestLimitsWaitUntilAllWorkersHavePassedADelayedMessage(t *testing.T) {
	t.Parallel()
	delayed := model.AppendMessage("s", model.Message{Headers: []model.Header{{Name: "@ledgerkv/due"}}})
	workersAt := func(name string, offset int) model.Op {
		return model.Put([]byte("@consumers/s@"+name+"/offset"),
			fmt.Appendf(nil, `{"generation":0,"offset":%d,"work":{}}`, offset))
	}
	l := newLogged(t)
	var w streamSweeper
	requireFirst := func(first uint64, ops ...model.Op) {
		t.Helper()
		l.ops(ops...)
		l.index(1)
		l.sweep(&w)
		require.Equal(t, first, l.info("s").First)
		v := l.streams.byName["s"]
		require.Equal(t, v.delayed, parseStream("s", v.record).delayed)
	}
	plain := appendTo("s", "")
	l.format = FormatRaise
	requireFirst(1, model.SetRetention("s", model.Retention{KeepBytes: 1}), delayed, plain)
	l.format = FormatMoves
	requireFirst(2, delayed, delayed, delayed, plain, plain)
	requireFirst(2, consumerAt("s@a", 0, 7))
	requireFirst(2, workersAt("b", 7), workersAt("c", 2))
	requireFirst(3, consumerAt("s@a", 0, 0), workersAt("c", 3))
	requireFirst(6, l.trim("s", 5))
}
