package topics_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/raft"
)

var (
	modelSeed  = flag.Uint64("model.seed", 1, "first seed of TestModel")
	modelSeeds = flag.Int("model.seeds", tier.Pick(3, 8), "number of seeds of TestModel")
	modelSteps = flag.Int("model.steps", 400, "steps of a run of TestModel")
)

// entry is what the test has appended at an index.
type entry struct {
	queue  topics.Queue
	offset int64
	keys   []string
	time   int64
	body   []byte
	// message: it holds one.
	message bool
}

// modelRun holds an index against slices of what was appended, while the log grows, is truncated,
// trimmed and replaced, and its files are damaged, removed, and refused by a full disk. Log and
// index have disks of their own, which lose power together.
type modelRun struct {
	t        *testing.T
	rng      *rand.Rand
	log, own *disk.Disk
	r        *replica
	x        *topics.Index
	// entries are those of the log, by index - first.
	entries []entry
	first   raft.Index
	next    map[topics.Queue]int64
	term    raft.Term
	now     int64
	engine  uint64
	// indexed is how far the index was, since it was opened, when it answered.
	indexed raft.Index
	kinds   map[string]int
}

// TestModel runs random workloads.
func TestModel(t *testing.T) {
	t.Parallel()
	kinds := map[string]int{}
	for n := range *modelSeeds {
		seed := *modelSeed + uint64(n)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			m := &modelRun{t: t, rng: rand.New(rand.NewPCG(seed, 5)), log: disk.New(seed), own: disk.New(seed + 1<<32),
				first: 1, next: map[topics.Queue]int64{}, term: 1, kinds: kinds}
			m.r = createReplica(t, ledgerOptions(m.log))
			m.open()
			for range *modelSteps {
				m.step()
			}
			m.finish()
		})
	}
	t.Logf("from seed %d on: %v", *modelSeed, kinds)
}

func (m *modelRun) open() {
	o := indexOptions(m.r)
	o.FS = m.own
	x, err := topics.Open(o)
	require.NoError(m.t, err)
	m.x, m.indexed = x, 0
}

func (m *modelRun) step() {
	switch p := m.rng.IntN(1000); {
	case p < 400:
		m.append()
	case p < 550:
		m.flush()
	case p < 800:
		m.turn(1 + m.rng.IntN(3))
	case p < 900:
		m.compare()
	case p < 930:
		m.truncate()
	case p < 950:
		m.trim()
	case p < 960:
		m.reopen()
	case p < 972:
		m.cutPower()
	case p < 985:
		m.damage()
	case p < 992:
		m.fill()
	case p < 995:
		m.replace()
	default:
		m.own.SetCapacity(0)
	}
}

// append appends some entries, nearly all of them messages.
func (m *modelRun) append() {
	for range 1 + m.rng.IntN(40) {
		m.now += int64(m.rng.IntN(3))
		e := entry{time: m.now, message: m.rng.IntN(20) > 0}
		if e.message {
			n := m.rng.IntN(12)
			e.queue = topics.Queue{Topic: []string{"a", "ab", "b"}[n%3], ID: int32(n / 3)}
			if e.offset = m.next[e.queue]; m.rng.IntN(20) == 0 {
				e.offset += int64(m.rng.IntN(4)) // a gap
			}
			m.next[e.queue] = e.offset + 1
			for range m.rng.IntN(3) {
				e.keys = append(e.keys, fmt.Sprint("k", m.rng.IntN(8)))
			}
			e.body = body(e.queue, e.offset, e.keys, m.rng.IntN(800))
		}
		m.r.append(m.t, m.term, e.time, e.body)
		m.entries = append(m.entries, e)
	}
}

// flush makes the log durable, and commits some or all of it.
func (m *modelRun) flush() {
	m.r.flush(m.t)
	last, applied := m.r.l.Last().Index, m.r.Applied()
	if n := last - applied; n > 0 {
		m.r.commit(last - raft.Index(m.rng.Uint64N(uint64(n))*uint64(m.rng.IntN(2))))
	}
	for range m.rng.IntN(4) {
		_, err := m.r.l.Provision()
		require.NoError(m.t, err)
	}
}

// turn runs some turns of the index. They may fail while its disk is full or has lost power.
func (m *modelRun) turn(n int) {
	for range n {
		if more, err := m.x.Turn(); err != nil {
			require.True(m.t, m.own.Crashed() || errors.Is(err, fs.ErrNoSpace), "%v", err)
			m.kinds["turn failed"]++
			return
		} else if !more {
			return
		}
	}
}

// truncate replaces entries that are not committed.
func (m *modelRun) truncate() {
	last, applied := m.r.l.Last().Index, m.r.Applied()
	if last == applied {
		return
	}
	from := applied + 1 + raft.Index(m.rng.Uint64N(uint64(last-applied)))
	require.NoError(m.t, m.r.l.Truncate(from))
	m.forget(from)
	m.term++
	m.kinds["truncated"]++
}

// forget removes the entries from an index on.
func (m *modelRun) forget(from raft.Index) {
	for _, e := range slices.Backward(m.entries[from-m.first:]) {
		if e.message {
			m.next[e.queue] = e.offset
		}
	}
	m.entries = m.entries[:from-m.first]
}

func (m *modelRun) trim() {
	m.r.flush(m.t)
	base, applied := m.r.l.BaseID().Index, m.r.Applied()
	_, done, err := m.r.l.Trim(base + 1 + raft.Index(m.rng.Uint64N(uint64(applied-base)+1)))
	require.NoError(m.t, err)
	if done {
		m.kinds["trimmed"]++
	}
}

// replace replaces the log with a snapshot, so that it begins after all of this replica's entries.
func (m *modelRun) replace() {
	m.r.flush(m.t)
	tip := m.r.l.Tip()
	for range 1 + m.rng.IntN(100) {
		q := topics.Queue{Topic: "b", ID: int32(m.rng.IntN(4))}
		m.next[q]++
	}
	m.term++
	b := m.r.l.Base()
	b.ID = raft.EntryID{Index: tip.ID.Index + 100, Term: m.term}
	b.Position, b.Checksum, b.LogTime = tip.End+8*raft.Position(m.rng.IntN(20000)), m.rng.Uint32(), m.now
	reset, err := m.r.l.PrepareReset(b)
	require.NoError(m.t, err)
	m.engine++
	require.NoError(m.t, m.r.l.CommitReset(reset, m.engine))
	m.entries, m.first = nil, b.ID.Index+1
	m.r.commit(b.ID.Index)
	m.kinds["replaced"]++
}

func (m *modelRun) reopen() {
	require.NoError(m.t, m.x.Close())
	m.own.SetCapacity(0)
	m.open()
	m.kinds["reopened"]++
}

// cutPower cuts the power, mostly while the index writes.
func (m *modelRun) cutPower() {
	if m.rng.IntN(4) > 0 {
		m.flush()
		m.own.CrashAt(m.own.Ops() + 1 + m.rng.IntN(8))
		m.turn(100)
		if m.own.Crashed() {
			m.kinds["power cut in a write"]++
		}
	}
	keep := []disk.Keep{disk.Any, disk.Nothing, disk.Everything}[m.rng.IntN(3)]
	m.own = m.own.Crash(disk.Cut{Keep: keep, Seed: m.rng.Uint64(), Garbage: true})
	m.own.SetCapacity(0)
	m.log = m.log.Crash(disk.Cut{Keep: keep, Seed: m.rng.Uint64()})
	committed := m.r.Applied()
	m.r = openReplica(m.t, ledgerOptions(m.log))
	require.LessOrEqual(m.t, committed, m.r.l.Last().Index)
	require.NoError(m.t, m.r.l.Truncate(committed+1)) // the leader has others
	m.forget(committed + 1)
	m.term++
	m.open()
	if err := m.ask(); err != nil { // a damaged file has to wait until the leader says what is committed
		require.ErrorIs(m.t, err, topics.ErrRebuilding)
	}
	m.r.commit(committed)
	m.kinds["power cut"]++
}

// files lists the files of the index.
func (m *modelRun) files() []string {
	names, err := m.own.List("topics")
	require.NoError(m.t, err)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".topics") })
}

// damage flips a bit of a file, or removes it; then the index may be opened anew.
func (m *modelRun) damage() {
	files := m.files()
	if len(files) == 0 {
		return
	}
	name := path.Join("topics", files[m.rng.IntN(len(files))])
	if m.rng.IntN(4) == 0 {
		require.NoError(m.t, m.x.Close())
		require.NoError(m.t, m.own.Remove(name))
		m.open()
		m.kinds["file removed"]++
		return
	}
	size, err := m.own.Stat(name)
	require.NoError(m.t, err)
	require.NoError(m.t, m.own.Flip(name, m.rng.Int64N(size), 1<<m.rng.IntN(8)))
	m.kinds["bit flipped"]++
	if m.rng.IntN(2) == 0 {
		m.reopen()
	}
}

// fill leaves the index hardly any space.
func (m *modelRun) fill() {
	m.own.SetCapacity(m.own.Used() + uint64(m.rng.IntN(3000)))
	m.kinds["disk full"]++
}

// finish has the index come to the log's end, and compares everything.
func (m *modelRun) finish() {
	m.own.SetCapacity(0)
	m.r.flush(m.t)
	m.r.commit(m.r.l.Last().Index)
	for range 3 { // what is damaged is found when it is read
		turn(m.t, m.x)
		m.compare()
	}
	require.Equal(m.t, m.r.Applied(), m.x.Status().Indexed)
	require.NoError(m.t, m.x.Status().Err)
	require.Zero(m.t, m.x.Status().LeftOut)
	require.NoError(m.t, m.x.Close())
}

// held returns the indexed messages that the log holds, by queue.
func (m *modelRun) held() map[topics.Queue][]entry {
	held := map[topics.Queue][]entry{}
	indexed := m.x.Status().Indexed
	for n, e := range m.entries {
		if i := m.first + raft.Index(n); e.message && i > m.r.l.BaseID().Index && i <= indexed {
			held[e.queue] = append(held[e.queue], e)
		}
	}
	return held
}

// compare asks everything that can be asked. The index may find damage, and has to make the file
// again.
func (m *modelRun) compare() {
	for range 100 {
		err := m.ask()
		if err == nil {
			return
		}
		require.ErrorIs(m.t, err, topics.ErrRebuilding)
		require.NotZero(m.t, m.kinds["bit flipped"])
		m.kinds["rebuilt"]++
		m.own.SetCapacity(0)
		m.turn(1 + m.rng.IntN(5))
	}
	require.Fail(m.t, "the index does not come to an end with its damaged files")
}

func (m *modelRun) ask() error {
	held := m.held()
	all, err := m.x.Queues("")
	if err != nil {
		return err
	}
	require.GreaterOrEqual(m.t, m.x.Status().Indexed, m.indexed, "queues must not become shorter")
	m.indexed = m.x.Status().Indexed
	require.Len(m.t, all, len(held))
	for n := range 12 {
		q := topics.Queue{Topic: []string{"a", "ab", "b"}[n%3], ID: int32(n / 3)}
		require.Equal(m.t, len(held[q]) > 0, slices.Contains(all, q))
		if err := errors.Join(m.askQueue(q, held[q]), m.askTime(q, held[q])); err != nil {
			return err
		}
	}
	for n := range 3 {
		if err := m.askKey([]string{"a", "ab", "b"}[n], fmt.Sprint("k", m.rng.IntN(9))); err != nil {
			return err
		}
	}
	return nil
}

// askQueue asks for the messages of a queue.
func (m *modelRun) askQueue(q topics.Queue, want []entry) error {
	first, next, err := m.x.Range(q)
	if err != nil {
		return err
	}
	if len(want) == 0 {
		require.Equal(m.t, [2]int64{}, [2]int64{first, next})
	} else {
		require.Equal(m.t, [2]int64{want[0].offset, want[len(want)-1].offset + 1}, [2]int64{first, next}, "%v", q)
	}
	from := m.rng.Int64N(m.next[q] + 2)
	places, err := m.x.From(q, from, 50, nil)
	if err != nil {
		return err
	}
	n := slices.IndexFunc(want, func(e entry) bool { return e.offset >= from })
	count, err := m.x.Count(q, from)
	if err != nil {
		return err
	}
	if n < 0 {
		require.Empty(m.t, places)
		require.Zero(m.t, count)
	} else {
		require.EqualValues(m.t, len(want)-n, count, "%v from %d", q, from)
		require.Len(m.t, places, min(50, len(want)-n), "%v from %d", q, from)
	}
	for i, p := range places {
		m.same(q, want[n+i], p)
	}
	p, err := m.x.At(q, from)
	if errors.Is(err, topics.ErrNotFound) {
		require.True(m.t, n < 0 || want[n].offset != from, "%v at %d", q, from)
		return nil
	}
	if err == nil {
		require.GreaterOrEqual(m.t, n, 0)
		m.same(q, want[n], p)
	}
	return err
}

func (m *modelRun) same(q topics.Queue, e entry, p topics.Place) {
	require.Equal(m.t, [4]int64{int64(q.ID), e.offset, int64(len(e.body)), e.time},
		[4]int64{int64(p.Queue), p.Offset, int64(p.Length), p.Time.UnixNano()})
	b, err := m.x.Body(p)
	require.NoError(m.t, err)
	require.Equal(m.t, e.body, b)
	if m.rng.IntN(200) == 0 {
		b, err := m.r.l.ReadAt(p.Position, p.Length)
		require.NoError(m.t, err)
		require.Equal(m.t, e.body, b)
	}
}

func (m *modelRun) askTime(q topics.Queue, want []entry) error {
	since := m.rng.Int64N(m.now + 3)
	offset, err := m.x.OffsetAt(q, time.Unix(0, since))
	if err != nil {
		return err
	}
	expected := int64(0)
	if len(want) > 0 {
		expected = want[len(want)-1].offset + 1
	}
	if n := slices.IndexFunc(want, func(e entry) bool { return e.time >= since }); n >= 0 {
		expected = want[n].offset
	}
	require.Equal(m.t, expected, offset, "%v at time %d", q, since)
	return nil
}

func (m *modelRun) askKey(topic, key string) error {
	query := topics.KeyQuery{Topic: topic, Key: key, Limit: 1 + m.rng.IntN(100)}
	from, to := int64(0), m.now+1
	if m.rng.IntN(2) == 0 {
		from = m.rng.Int64N(m.now + 1)
		to = from + m.rng.Int64N(m.now+1)
		query.From, query.To = time.Unix(0, from), time.Unix(0, to)
	}
	places, err := m.x.ByKey(query)
	if err != nil {
		return err
	}
	var want []entry
	for n, e := range slices.Backward(m.entries) {
		if e.message && e.queue.Topic == topic && slices.Contains(e.keys, key) && e.time >= from && e.time < to &&
			m.first+raft.Index(n) <= m.x.Status().Indexed && m.first+raft.Index(n) > m.r.l.BaseID().Index && len(want) < query.Limit {
			want = append(want, e)
		}
	}
	require.Len(m.t, places, len(want), "%+v", query)
	for i, p := range places {
		m.same(want[i].queue, want[i], p)
	}
	return nil
}
