package kvmachine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

func newMovable(t testing.TB) *logged {
	l := newLogged(t)
	l.format = FormatMoves
	return l
}

// stage applies the next copy entry of all streams, and returns its move entry, or nil.
func (l *logged) stage(maxBody int) []byte {
	old, err := streamsBefore(l.Machine, math.MaxUint64)
	names, _ := namesAndSize(old)
	require.NoError(l.t, err)
	mover := streamMover{queue: names}
	copies, err := mover.copy(l.Machine, l, math.MaxUint64, maxBody)
	require.NoError(l.t, err)
	if copies == nil {
		return nil
	}
	require.Nil(l.t, l.do(copies))
	move, err := mover.index(l.Machine, l, l.Applied(), l.entries[l.Applied()-1].Position)
	require.NoError(l.t, err)
	require.LessOrEqual(l.t, max(len(copies), len(move)), maxBody)
	return move
}

func (l *logged) trim(name string, offset uint64) model.Op {
	view, err := Stream(l.Machine, name)
	require.NoError(l.t, err)
	op, err := LocateTrim(&view, l, offset)
	require.NoError(l.t, err)
	return op
}

// restored returns a machine from a snapshot of m.
func restored(t *testing.T, m *Machine) *Machine {
	snapshot, err := m.Image()
	require.NoError(t, err)
	next := NewMachine(btree.New())
	require.NoError(t, next.Restore(enginetest.Source(enginetest.Chunks(t, snapshot))))
	return next
}

// Moves and trims are applied long after they were made, in any order, as if by leaders that were deposed.
func TestDelayedMovesAndTrimsChangeNoMessage(t *testing.T) {
	t.Parallel()
	var moves uint64
	for seed := range uint64(12) {
		t.Log("seed", seed)
		rng := rand.New(rand.NewPCG(seed, 8))
		l := newMovable(t)
		TuneStreams(l.Machine, StreamTuning{MoveMessages: 2 + rng.IntN(8)})
		l.ops(model.SetRetention("s", model.Retention{KeepBytes: 800 * (seed % 2), RemoveConsumed: true}))
		replica := restored(t, l.Machine)
		var want []model.Message
		var delayed [][]byte
		var floor statemachine.Index
		for step := range 300 {
			info := l.info("s")
			switch n := rng.IntN(20); {
			case n < 5:
				op := appendTo("s", fmt.Sprint(step))
				want = append(want, model.Message{Offset: info.Next, Revision: l.txn(model.Do(op)).Revision, Body: op.Value})
			case n < 7:
				l.index(uint64(step))
			case n < 8:
				delayed = append(delayed, entryOf(l.trim("s", info.First+rng.Uint64N(info.Next-info.First+1))))
			case n < 13:
				delayed = append(delayed, l.stage(1<<10))
			case len(delayed) > 0:
				l.do(delayed[max(0, len(delayed)-1-rng.IntN(2)*rng.IntN(10))])
			}
			l.requireRetained(want)
			if now := l.FirstRetained(); now != 0 {
				require.GreaterOrEqual(t, now, floor)
				floor = now
			}
			if step%5 == 0 {
				batch := l.entries[replica.Applied():]
				require.NoError(t, replica.Apply(batch, l.Applied(), make([]statemachine.Result, len(batch))))
				replica = restored(t, replica)
				require.Equal(t, describeStreams(t, l.Machine), describeStreams(t, replica))
			}
		}
		moves += l.streams.byName["s"].moves
	}
	require.Greater(t, moves, uint64(50))
}

// requireRetained compares the only stream, "s", with all that was appended to it.
func (l *logged) requireRetained(appended []model.Message) {
	info := l.info("s")
	want := append([]model.Message(nil), appended[info.First:]...)
	require.Equal(l.t, want, l.read("s"))
	var size uint64
	for _, m := range want {
		size += uint64(m.Size())
	}
	totals := StreamTotals(l.Machine)
	require.Equal(l.t, []uint64{size, size, uint64(len(want))}, []uint64{info.Bytes, totals.Bytes, totals.Messages})
}

func TestTheLargestMessageCanBeMoved(t *testing.T) {
	t.Parallel()
	l := newMovable(t)
	body := strings.Repeat("x", 2000)
	entry := entryOf(appendTo("s", body))
	l.do(entry)
	l.index(1)
	l.do(l.stage(len(entry)))
	require.Equal(t, l.Applied()-1, l.FirstRetained())
	require.Equal(t, []string{body}, l.bodies("s"))
}

func TestAMoveOrTrimSparesTheSuccessorOfItsStream(t *testing.T) {
	t.Parallel()
	l := newMovable(t)
	TuneStreams(l.Machine, StreamTuning{MoveMessages: 1})
	l.ops(appendTo("s", "a"), appendTo("s", "b"))
	l.index(1)
	move := l.stage(1 << 10)
	trim := l.trim("s", 1)
	l.ops(model.DeleteStream("s"), appendTo("s", "c"), appendTo("s", "d"), trim)
	l.index(2)
	require.IsType(t, &model.InvalidError{}, l.do(entryOf(trim)))
	l.do(move)
	l.do(l.stage(1 << 10))
	l.do(l.stage(1 << 10))
	view, err := Stream(l.Machine, "s")
	require.NoError(t, err)
	require.EqualValues(t, 1, view.Moves)
	require.Equal(t, []string{"c", "d"}, l.bodies("s"))
}

func TestMovesAndTrimsNeedTheirEntryFormat(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	l.format = FormatMoves - 1
	l.refused(moveEntry(commandCopy, nil), model.ErrUnsupported)
	l.refused(moveEntry(commandMove, nil), model.ErrUnsupported)
	l.refused(entryOf(model.SetDefaultRetention(model.Retention{RemoveConsumed: true})), model.ErrUnsupported)
	l.refused(AppendTxn(nil, model.If(kvop.StreamSeen("s", 1)).Then(model.TrimStream("s", 0))), model.ErrUnsupported)
}
