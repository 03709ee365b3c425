package kvmachine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// logged is a machine with its log. Reading the log below what the machine retains fails the test.
type logged struct {
	*Machine
	t       testing.TB
	entries []statemachine.Entry
	bytes   []byte
	format  uint32
}

func newLogged(t testing.TB) *logged {
	return &logged{Machine: NewMachine(btree.New()), t: t, format: FormatStreams}
}

func (l *logged) Peek([]byte, raft.Position) bool { return false }

func (l *logged) ReadAt(pos raft.Position, length int) ([]byte, error) {
	require.GreaterOrEqual(l.t, pos, l.entries[l.FirstRetained()-1].Position)
	return l.bytes[pos:][:length], nil
}

func (l *logged) do(body []byte) any {
	l.t.Helper()
	index := l.Applied() + 1
	l.entries = append(l.entries, statemachine.Entry{
		Index: index, Time: int64(index), Format: l.format, Body: body, Position: raft.Position(len(l.bytes))})
	l.bytes = append(l.bytes, body...)
	results := make([]statemachine.Result, 1)
	require.NoError(l.t, l.Apply(l.entries[index-1:], index, results))
	return results[0].Data
}

func (l *logged) txn(t model.Txn) *model.TxnResult {
	l.t.Helper()
	data := l.do(AppendTxn(nil, t))
	require.IsType(l.t, &model.TxnResult{}, data, "%v", data)
	return data.(*model.TxnResult)
}

func (l *logged) ops(ops ...model.Op) []model.OpResult { return l.txn(model.Do(ops...)).Results }

func (l *logged) refused(body []byte, why error) {
	l.t.Helper()
	revision, totals := l.Revision(), StreamTotals(l.Machine)
	refusal, _ := l.do(body).(error)
	require.ErrorIs(l.t, refusal, why)
	require.Equal(l.t, revision, l.Revision())
	require.Equal(l.t, totals, StreamTotals(l.Machine))
}

// indexEntry returns the entry that a leader would propose at a reading of the stream clock.
func (l *logged) indexEntry(reading uint64, maxBytes int) []byte {
	c := l.streams.committed.indexCommand(maxBytes)
	c.reading = reading
	return appendIndex(nil, c)
}

func (l *logged) index(reading uint64) {
	l.t.Helper()
	require.Nil(l.t, l.do(l.indexEntry(reading, 1<<20)))
}

func (l *logged) info(name string) model.StreamInfo {
	view, err := Stream(l.Machine, name)
	require.NoError(l.t, err)
	return view.Info
}

// read returns the retained messages of a stream, without their stream and time.
func (l *logged) read(name string) (list []model.Message) {
	view, err := Stream(l.Machine, name)
	require.NoError(l.t, err)
	require.NoError(l.t, view.Index.Walk(l, streamindex.Target{Offset: view.Info.First}, func(f streamindex.Found) bool {
		b, _ := l.ReadAt(f.Position, int(f.Length))
		require.Equal(l.t, streamindex.ExtentOf(f.Position, b), f.Extent)
		m, err := DecodeMessage(b)
		require.NoError(l.t, err)
		m.Offset, m.Revision = view.Info.First+uint64(len(list)), model.Revision(f.Revision)
		list = append(list, m)
		return true
	}))
	return list
}

func (l *logged) bodies(name string) (list []string) {
	for _, m := range l.read(name) {
		list = append(list, string(m.Body))
	}
	return list
}

func appendTo(stream, body string) model.Op { return model.Append(stream, []byte(body)) }

func entryOf(ops ...model.Op) []byte { return AppendTxn(nil, model.Do(ops...)) }

func TestOnlyTheAppendsOfAnExecutedBranchCount(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	first := model.If(model.NextOffset("s").Equals(0), model.StreamGeneration("s").Equals(0)).
		Then(appendTo("s", "a"), model.Nested(model.If(model.NextOffset("s").Equals(1)).
			Then(appendTo("s", "comparisons see the state before")).Else(appendTo("s", "b")))).
		Else(appendTo("other", "else"))
	r := l.txn(first)
	require.EqualValues(t, 1, r.Revision)
	require.EqualValues(t, 1, r.Results[1].Txn.Results[0].Offset)
	require.Zero(t, l.info("other").Generation)
	require.False(t, l.txn(first).Succeeded)

	l.refused(entryOf(appendTo("s", "refused"), leased("k", 9)), model.ErrLeaseNotFound)
	require.IsType(t, &model.InvalidError{}, l.do(entryOf(appendTo("s", "invalid"), appendTo("a\n", ""))))
	require.Equal(t, []string{"a", "b"}, l.bodies("s"))
	require.Equal(t, []string{"else"}, l.bodies("other"))

	read, err := l.ReadTxn(t.Context(), model.If(model.NextOffset("s").Equals(2), model.NextOffset("none").Less(1)).
		Then(model.Nested(model.If(model.StreamGeneration("other").Equals(l.info("other").Generation)))))
	require.NoError(t, err)
	require.True(t, read.Succeeded && read.Results[0].Txn.Succeeded)
	require.Equal(t, l.Applied(), read.Applied)
}

func TestStreamsNeedTheirEntryFormat(t *testing.T) {
	t.Parallel()
	m := NewMachine(btree.New())
	for _, body := range [][]byte{
		entryOf(model.Add([]byte("n"), 1), model.Nested(model.Do().Else(appendTo("s", "")))),
		AppendTxn(nil, model.If(model.Count(nil, nil).Equals(0), model.NextOffset("s").Equals(0))),
		entryOf(model.DeleteStream("s")), appendIndex(nil, indexCommand{reading: 1}),
	} {
		results, next := make([]statemachine.Result, 1), m.Applied()+1
		require.NoError(t, m.Apply([]statemachine.Entry{{Index: next, Format: FormatStreams - 1, Body: body}}, next, results))
		require.ErrorIs(t, results[0].Data.(error), model.ErrUnsupported)
	}
}

func TestARepeatedAppendOfASessionReturnsTheSameOffset(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	TuneStreams(l.Machine, StreamTuning{MaxPending: 2})
	l.do(AppendGrant(nil, 7, time.Second))
	l.ops(appendTo("s", "a"))
	second, third := InSession(entryOf(appendTo("s", "b")), 7, 1, 1), InSession(entryOf(appendTo("s", "c")), 7, 2, 1)
	want := l.do(second)
	require.EqualValues(t, 1, want.(*model.TxnResult).Results[0].Offset)

	l.refused(third, node.ErrBusy)
	l.refused(entryOf(appendTo("t", "")), node.ErrBusy)
	require.Equal(t, want, l.do(second), "a backlog does not hide a result")
	l.ops(model.Put([]byte("k"), nil), model.SetRetention("s", model.Retention{}))
	l.index(1)
	require.EqualValues(t, 2, l.do(third).(*model.TxnResult).Results[0].Offset, "the refusal is not remembered")
	require.Equal(t, []string{"a", "b", "c"}, l.bodies("s"))
	decoded, err := decodeResult(appendResult(nil, errBacklog))
	require.NoError(t, err)
	require.Equal(t, errBacklog, decoded)
}

func TestAStaleOrWrongIndexEntryIsRefused(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	l.ops(appendTo("s", "a"), appendTo("gone", "x"), appendTo("t", "b"))
	right := l.streams.committed.indexCommand(1 << 20)
	body := appendIndex(nil, right)
	for at := len(body) - len(right.blocks); at < len(body); at++ {
		body[at] ^= 1
		l.refused(body, kvop.ErrMalformed)
		body[at] ^= 1
	}
	l.refused(appendIndex(nil, indexCommand{rows: 3}), kvop.ErrMalformed)
	require.Error(t, l.do(appendIndex(nil, indexCommand{rows: 4, blocks: right.blocks})).(error))

	l.ops(model.DeleteStream("gone"), appendTo("gone", "again"), appendTo("s", "c"))
	require.Nil(t, l.do(body), "what happened since the proposal does not matter")
	require.Error(t, l.do(body).(error))
	require.EqualValues(t, 2, StreamTotals(l.Machine).Pending)
	require.Equal(t, []string{"a", "c"}, l.bodies("s"))
	require.Equal(t, []string{"again"}, l.bodies("gone"))
}

func TestADeletedStreamStartsAgainInANewGeneration(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	day := model.Retention{KeepFor: 24 * time.Hour}
	l.ops(appendTo("s", "a"), model.SetDefaultRetention(day))
	l.index(1)
	old := l.info("s")
	require.Zero(t, old.Retention, "it was created before the default was set")
	require.EqualValues(t, 1, l.FirstRetained())
	require.EqualValues(t, 1, l.ops(model.DeleteStream("s"))[0].Deleted)
	require.Equal(t, StreamSummary{Default: day}, StreamTotals(l.Machine))
	require.Equal(t, l.Revision(), l.txn(model.Do(model.DeleteStream("s"))).Revision)
	require.Zero(t, l.ops(appendTo("s", "b"))[0].Offset)
	require.Greater(t, l.info("s").Generation, old.Generation)
	require.Equal(t, day, l.info("s").Retention)
	require.Equal(t, l.Applied(), l.FirstRetained())
}

func TestRetentionKeepsItsLimitAndLittleMore(t *testing.T) {
	t.Parallel()
	const keepBytes, keepMillis, size = 100_000, 100_000, 100
	l, rng := newLogged(t), rand.New(rand.NewPCG(1, 2))
	l.ops(model.SetRetention("size", model.Retention{KeepBytes: keepBytes}),
		model.SetRetention("age", model.Retention{KeepFor: keepMillis * time.Millisecond}))
	var clock uint64
	var indexed []uint64 // the reading of each message of "age"
	for range 1500 {
		ops := []model.Op{appendTo("age", "")}
		for range rng.IntN(10) {
			ops = append(ops, model.Append("size", make([]byte, size-kvlimit.ItemOverheadBytes)))
		}
		l.ops(ops...)
		clock += rng.Uint64N(500)
		l.index(clock)
		indexed = append(indexed, clock)

		info := l.info("size")
		require.Equal(t, (info.Next-info.First)*size, info.Bytes)
		require.GreaterOrEqual(t, info.Bytes, min(keepBytes, info.Next*size))
		require.LessOrEqual(t, info.Bytes, uint64(keepBytes*8/7))
		first := l.info("age").First
		require.True(t, first == 0 || clock-indexed[first-1] > keepMillis)
		require.LessOrEqual(t, clock-indexed[first], uint64(keepMillis*8/7))
	}
	require.Len(t, l.read("size"), int(l.info("size").Bytes/size))
	l.ops(model.SetRetention("size", model.Retention{KeepBytes: 1}))
	require.LessOrEqual(t, l.info("size").Bytes, uint64(keepBytes/7), "a lower limit applies at once")
	l.ops(model.DeleteStream("size"))
	l.index(clock + keepMillis + 2)
	require.Equal(t, StreamSummary{Streams: 1}, StreamTotals(l.Machine), "no entry is retained")
	require.EqualValues(t, 1500, l.ops(appendTo("age", ""))[0].Offset)
}

func TestALimitAppliesToMessagesThatWereIndexedTogetherBeforeIt(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	l.ops(slices.Repeat([]model.Op{appendTo("s", "")}, 1000)...)
	l.index(1)
	l.ops(model.SetRetention("s", model.Retention{KeepBytes: 1}))
	require.Greater(t, l.info("s").First, uint64(750))
}

func TestQuotasCountStreams(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	TuneStreams(l.Machine, StreamTuning{MaxStreams: 4})
	use := func() [2]uint64 { u := l.QuotaUse()[0]; return [2]uint64{u.Keys, u.Bytes} }
	l.ops(appendTo("a/1", "123456"), appendTo("b", ""))
	l.do(AppendAccess(nil, 0, access.SetQuota(access.Quota{Prefix: []byte("a/"), MaxKeys: 2, MaxBytes: 216})))
	require.Equal(t, [2]uint64{1, 73 + streamCost}, use())
	l.refused(entryOf(appendTo("a/2", ""), model.SetRetention("a/3", model.Retention{})), model.ErrQuota)
	l.refused(entryOf(appendTo("a/2", "123456"), appendTo("a/2", "1234567")), model.ErrQuota)
	l.ops(appendTo("a/2", "123456"), appendTo("a/2", "123456"))
	require.Equal(t, [2]uint64{2, 216 + 2*streamCost}, use())
	l.ops(model.SetRetention("a/2", model.Retention{KeepBytes: 1}), model.DeleteStream("a/1"))
	l.index(1)
	require.Equal(t, [2]uint64{1, 73 + streamCost}, use())

	l.refused(entryOf(appendTo("c", ""), appendTo("d", ""), appendTo("e", "")), model.ErrQuota)
	l.ops(appendTo("c", ""), appendTo("d", ""), appendTo("d", ""), appendTo("b", ""))
}

func TestAQuotaChargesForEmptyStreams(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	create := func(name string) model.Op { return model.SetRetention(name, model.Retention{}) }
	l.ops(create("a/1"))
	l.do(AppendAccess(nil, 0, access.SetQuota(access.Quota{Prefix: []byte("a/"), MaxBytes: 3 * streamCost})))
	l.format = FormatMoves
	l.ops(create("a/2"))
	l.refused(entryOf(create("a/3")), model.ErrQuota)
	require.Equal(t, l.QuotaUse(), restored(t, l.Machine).QuotaUse())
	l.ops(model.DeleteStream("a/1"))
	l.ops(create("a/3"))
}

func TestStreamsAreListedInPages(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	l.ops(appendTo("b2", ""), appendTo("a", ""), appendTo("c", ""), appendTo("b", ""), appendTo("b1", ""))
	list, more, err := Streams(l.Machine, "b", "", 2)
	require.NoError(t, err)
	require.True(t, more)
	require.Equal(t, []model.StreamInfo{l.info("b"), l.info("b1")}, list)
	list, more, _ = Streams(l.Machine, "b", "b1", 1)
	require.False(t, more)
	require.Equal(t, []model.StreamInfo{l.info("b2")}, list)
}

func TestAWaitEndsWithAChangeOfItsStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLogged(t)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		await := func(ctx context.Context) {
			seen := l.info("s")
			go func() { done <- AwaitStream(ctx, l.Machine, seen) }()
			synctest.Wait()
		}
		await(ctx)
		l.ops(appendTo("other", ""))
		synctest.Wait()
		require.Empty(t, done)
		l.ops(appendTo("s", ""))
		require.NoError(t, <-done)

		await(ctx)
		l.ops(model.DeleteStream("s"), appendTo("s", "the same next offset"))
		require.NoError(t, <-done)
		await(ctx)
		cancel()
		require.ErrorIs(t, <-done, context.Canceled)
		require.Empty(t, l.streams.committed.waiters)
		await(t.Context())
		require.NoError(t, l.Close())
		require.ErrorIs(t, <-done, statemachine.ErrClosed)
	})
}

// pausedEngine stops after each commit, when the keys are visible and the streams are not yet.
type pausedEngine struct {
	*enginetest.Model
	resume chan struct{}
}

type pausedBatch struct {
	statemachine.AttributeBatch
	resume chan struct{}
}

func (e pausedEngine) Begin() statemachine.Batch {
	return pausedBatch{e.Model.Begin().(statemachine.AttributeBatch), e.resume}
}

func (b pausedBatch) Commit(applied statemachine.Index) error {
	defer func() { <-b.resume }()
	return b.AttributeBatch.Commit(applied)
}

func TestAReaderThatSawTheKeysSeesTheMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine := pausedEngine{enginetest.NewModel(), make(chan struct{})}
		l := &logged{Machine: NewMachine(engine), t: t, format: FormatStreams}
		go l.ops(model.Put([]byte("k"), nil), appendTo("s", ""))
		synctest.Wait()
		_, err := l.Get([]byte("k"), model.Latest)
		require.NoError(t, err)
		next := make(chan uint64)
		go func() { next <- l.info("s").Next }()
		synctest.Wait()
		close(engine.resume)
		require.EqualValues(t, 1, <-next)
	})
}

// randomOp returns an operation on one of a few streams.
func randomOp(rng *rand.Rand) model.Op {
	name := fmt.Sprint("s", rng.IntN(5))
	switch n := rng.IntN(100); {
	case n < 1:
		return model.DeleteStream(name)
	case n < 4:
		return model.SetRetention(name, model.Retention{
			KeepFor: time.Duration(rng.IntN(2)) * time.Second, KeepBytes: rng.Uint64N(2) * 3000})
	case n < 30:
		return model.AppendMessage(name, model.Message{Key: []byte("key"), Body: []byte{},
			Headers: []model.Header{{Name: "h", Value: fmt.Sprint(rng.Int())}, {Name: "h"}}})
	}
	return appendTo(name, fmt.Sprint(rng.Int()))
}

// TestReplicasOfStreamsAgree compares a leader with a list of what was appended, and with a replica
// that applies other batches without results, and alternates between the engines by snapshots.
func TestReplicasOfStreamsAgree(t *testing.T) {
	t.Parallel()
	store, err := pebble.Open(t.TempDir(), pebble.Options{})
	require.NoError(t, err)
	l, replica, rng := newLogged(t), NewMachine(btree.New()), rand.New(rand.NewPCG(3, 4))
	defer func() { require.NoError(t, replica.Close()); require.NoError(t, store.Close()) }()
	want, clock := map[string][]model.Message{}, uint64(0)
	for round := range 12 {
		for range 60 {
			proposed := l.indexEntry(clock, 200+rng.IntN(400))
			ops := []model.Op{randomOp(rng), randomOp(rng), randomOp(rng)}
			r := l.txn(model.Do(ops...))
			for i, op := range ops {
				if list := want[op.Stream]; op.Kind == model.OpAppend {
					require.EqualValues(t, len(list), r.Results[i].Offset)
					want[op.Stream] = append(list, model.Message{
						Offset: uint64(len(list)), Revision: r.Revision, Key: op.Key, Headers: op.Headers, Body: op.Value})
				} else if op.Kind == model.OpDeleteStream {
					delete(want, op.Stream)
				}
			}
			if clock += rng.Uint64N(50); rng.IntN(1+round%4) == 0 {
				require.Nil(t, l.do(proposed))
			}
		}
		for name, list := range want {
			require.Equal(t, list[l.info(name).First:], append([]model.Message{}, l.read(name)...))
		}
		for replica.Applied() < l.Applied() {
			batch := l.entries[replica.Applied():min(l.Applied(), replica.Applied()+1+statemachine.Index(rng.IntN(40)))]
			for i := range batch {
				batch[i].Unheard = true
			}
			require.NoError(t, replica.Apply(batch, batch[len(batch)-1].Index, make([]statemachine.Result, len(batch))))
		}
		require.Equal(t, describeStreams(t, l.Machine), describeStreams(t, replica))

		var engine statemachine.Engine = btree.New()
		if round%4 == 0 {
			engine, err = store.Engine(1, uint64(1+round))
			require.NoError(t, err)
		}
		snapshot, err := replica.Image()
		require.NoError(t, err)
		restored := NewMachine(engine)
		require.NoError(t, restored.Restore(enginetest.Source(enginetest.Chunks(t, snapshot))))
		require.NoError(t, replica.Close())
		replica = restored
		require.Equal(t, describeStreams(t, l.Machine), describeStreams(t, replica))
	}
}

// describeStreams returns all that replicas have to agree on.
func describeStreams(t *testing.T, m *Machine) []any {
	snapshot, err := m.Image()
	require.NoError(t, err)
	hash, err := image.Hash(snapshot)
	require.NoError(t, err)
	require.NoError(t, snapshot.Close())
	state, err := m.metadata(t.Context(), nil)
	require.NoError(t, err)
	list, _, err := Streams(m, "", "", 100)
	require.NoError(t, err)
	return []any{hash, state.hash(), list, StreamTotals(m), m.streams.trigger()}
}

func TestTheStateDoesNotGrowWithTheMessages(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	size := func() (n int) {
		snapshot, err := l.Image()
		require.NoError(t, err)
		for _, chunk := range enginetest.Chunks(t, snapshot) {
			n += len(chunk)
		}
		return n
	}
	ops := make([]model.Op, pageRows)
	for i := range ops {
		ops[i] = appendTo("s", "message")
	}
	for i := range uint64(1023) {
		l.ops(ops...)
		l.index(i)
	}
	require.Less(t, size(), 1000)
}

func TestRevisionsWithoutKeysDoNotDisturbWatches(t *testing.T) {
	t.Parallel()
	l := newLogged(t)
	l.ops(appendTo("s", ""))
	l.ops(appendTo("s", ""), model.Put([]byte("k"), nil))
	l.ops(appendTo("s", ""))
	batch, err := watchHistory{l.Machine}.Since(1, func([]byte) bool { return true })
	require.NoError(t, err)
	require.EqualValues(t, 3, batch.Revision)
	require.Len(t, batch.Events, 1)
	require.NoError(t, watchHistory{l.Machine}.Previous(batch.Events, func(*model.Item) bool { return true }))
	require.Nil(t, l.do(AppendCompact(nil, 3)))
	got, err := l.Get([]byte("k"), 3)
	require.NoError(t, err)
	require.EqualValues(t, 2, got.Item.ModRevision)
	require.Len(t, l.read("s"), 3, "compaction does not affect messages")
}
