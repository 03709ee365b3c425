package kvmachine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAStreamThatIsHeldFarBeyondItsLimitsRefusesAppends(t *testing.T) {
	t.Parallel()
	delayed := model.AppendMessage("s", model.Message{Headers: []model.Header{{Name: consumerkeys.AtHeader}}})
	plain := model.Append("s", make([]byte, 1000))
	workers := model.Put([]byte("@consumers/s@w/offset"), []byte(`{"generation":0,"offset":1,"work":{}}`))
	for retention, accepted := range map[model.Retention]int{
		{KeepBytes: 1}: 5, {KeepBytes: 10_500}: 20, {KeepFor: time.Millisecond}: 6, {KeepFor: 9 * time.Second}: 20,
	} {
		for remedy := range 4 {
			l := newLogged(t)
			l.format = FormatMoves
			TuneStreams(l.Machine, StreamTuning{HeldAllowance: 5000})
			l.ops(model.SetRetention("s", retention), delayed)
			l.index(1)
			require.Zero(t, HeldStreams(l.Machine))
			for second := range uint64(30) {
				if _, refused := l.do(entryOf(plain)).(error); refused {
					break
				}
				l.index(1000 * (second + 1))
			}
			require.InDelta(t, accepted, l.info("s").Next-1, 1, retention)
			require.Zero(t, l.info("s").First)
			require.Equal(t, 1, HeldStreams(l.Machine))
			var w streamSweeper
			l.sweep(&w)
			require.ErrorContains(t, w.held, `"s" exceeds its retention`)
			l.refused(entryOf(model.Nested(model.Do(appendTo("other", ""), plain))), model.ErrQuota)
			l.ops(appendTo("other", ""))

			unlimited := model.SetRetention("s", model.Retention{})
			l.ops([]model.Op{workers, l.trim("s", 1), unlimited, model.DeleteStream("s")}[remedy])
			l.sweep(&w)
			require.Zero(t, HeldStreams(l.Machine))
			l.ops(plain)
		}
	}
}

// A sweep may be minutes away, and there is none while the stream has no limit.
func TestAStreamWhoseWorkersKeepUpAcceptsAppendsBeforeTheSweep(t *testing.T) {
	t.Parallel()
	delayed := model.AppendMessage("s", model.Message{
		Headers: []model.Header{{Name: consumerkeys.AtHeader}}, Body: make([]byte, 1000),
	})
	for passed, accepted := range map[string]bool{"3": false, "18": true, "20": true} {
		l := newLogged(t)
		l.format = FormatMoves
		TuneStreams(l.Machine, StreamTuning{HeldAllowance: 5000})
		for range 20 {
			l.ops(delayed)
		}
		l.index(1)
		l.ops(model.Put([]byte("@consumers/s@w/offset"), []byte(`{"generation":0,"offset":`+passed+`,"work":{}}`)))
		l.ops(model.SetRetention("s", model.Retention{KeepBytes: 1}))
		_, refused := l.do(entryOf(delayed)).(error)
		require.Equal(t, accepted, !refused, passed)
	}
}
