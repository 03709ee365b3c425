package replica

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// TestAgesOfEntries: a log has 1,000 bytes at 100 h by the monotonic clock, and grows by 100 bytes
// an hour.
func TestAgesOfEntries(t *testing.T) {
	t.Parallel()
	at := func(hours float64) raft.Monotonic { return raft.Monotonic(hours * float64(time.Hour)) }
	tip := func(end int) ledger.Tip {
		return ledger.Tip{ID: raft.EntryID{Index: raft.Index(end), Term: 1}, End: raft.Position(end)}
	}
	const keep = 24 * time.Hour
	var a ages
	for n := range 5000 {
		now := at(100 + float64(n)/100)
		a.note(now, tip(1000+n), keep)
		if end := int(a.olderThan(now, keep)); n < 2400 {
			require.Zero(t, end)
		} else if n > 2400 {
			require.LessOrEqual(t, end, 1000+n-2400, "where the log ended 24 h ago")
			require.GreaterOrEqual(t, end, 1000+n-2400-2400/ageSteps-1)
		}
		require.LessOrEqual(t, len(a.samples), 2*ageSteps+3, "older samples are dropped")
	}

	a.truncate(tip(5000))
	a.note(at(151), tip(7000), keep)
	require.EqualValues(t, 5000, a.olderThan(at(174), keep), "what took the place of the rest is new")
	require.EqualValues(t, 7000, a.olderThan(at(175), keep))
}

// agedFollower returns a closed follower whose 60 entries are older than KeepFor.
func agedFollower(t *testing.T) (*handNode, config.GroupOptions) {
	g := nodetest.Log()
	g.KeepFor = time.Hour
	h := newHandNode(t, 3, g)
	m, records := h.appended(1, 0, 0, slices.Repeat([]raft.Kind{raft.KindData}, 60)...)
	h.say(m, records...)
	h.settle()
	h.clock.Now += g.KeepFor
	require.NoError(t, h.Close())
	return h, g
}

func TestEntriesCountAsNewWithoutAUsableAgesFile(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(data []byte) []byte{
		"flipped":   func(data []byte) []byte { data[len(data)-30] ^= 1; return data },
		"truncated": func(data []byte) []byte { return data[:len(data)-ageSampleSize] },
		"empty":     func([]byte) []byte { return nil },
		"of another directory": func(data []byte) []byte {
			data[len(agesMagic)] ^= 1
			return appendAges(data[:len(data)-4], nil, 0)
		},
	} {
		h, g := agedFollower(t)
		data, err := fs.ReadFile(h.disk, h.r.provision.ages.path)
		require.NoError(t, err)
		require.NoError(t, fs.WriteFileAtomic(h.disk, "data", h.r.provision.ages.path, change(data)))
		h.open(3, g, false)
		require.LessOrEqual(t, h.r.driver.retention.limit(diskUse{}), raft.Index(1), name)
		h.clock.Now += g.KeepFor
		require.Greater(t, h.r.driver.retention.limit(diskUse{}), raft.Index(1), name)
	}
}

// Entries are replaced while the ages file can't be written, so it describes the old ones.
func TestSavedAgesDoNotApplyToReplacedEntries(t *testing.T) {
	t.Parallel()
	h, g := agedFollower(t)
	h.open(3, g, false)
	require.Greater(t, h.r.driver.retention.limit(diskUse{}), raft.Index(1))
	m, records := h.appended(2, 0, 0, slices.Repeat([]raft.Kind{raft.KindData}, 70)...)
	h.say(m, records...)
	h.settle()
	require.Equal(t, raft.EntryID{Index: 70, Term: 2}, h.r.Ledger.Last())
	remove := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpCreate}, Err: syscall.ENOSPC})
	require.NoError(t, h.Close())
	remove()
	h.open(3, g, false)
	require.LessOrEqual(t, h.r.driver.retention.limit(diskUse{}), raft.Index(1))
}

func TestAgesForgetTheIndexesThatASnapshotReplaces(t *testing.T) {
	a := ages{lastData: 200}
	a.note(0, ledger.Tip{ID: raft.EntryID{Index: 200, Term: 1}, End: 1000}, time.Hour)
	a.truncate(ledger.Tip{ID: raft.EntryID{Index: 150, Term: 2}, End: 9000})
	require.EqualValues(t, 150, a.expired(raft.Monotonic(time.Hour), time.Hour).data)
}

func TestAnExpiryThatIsSetAfterARestartEndsWithADataEntry(t *testing.T) {
	t.Parallel()
	withSize := nodetest.Log()
	withSize.KeepFor = time.Hour
	withSize.KeepBytes = 1 << 30
	for _, g := range []config.GroupOptions{nodetest.Log(), withSize} {
		h := newHandNode(t, 1, g)
		h.lead()
		h.submit("data")
		h.settle()
		data := h.r.Ledger.Last().Index
		h.restart(g) // The log now ends with the entry of a new term.
		h.restart(g)
		group := &Group{h.r}
		require.NoError(t, group.SetRetention(config.GroupOptions{KeepFor: time.Hour}))
		h.age(2 * time.Hour)
		require.Equal(t, data+1, group.First())
	}
}

// TestYoungEntriesOutliveARestart: a new process does not trust the time of day, which may be wrong.
func TestYoungEntriesOutliveARestart(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	g.KeepBytes, g.KeepFor = 1, time.Minute
	h := newHandNode(t, 1, g)
	h.lead()
	for range 3 * g.SegmentSize / 16000 {
		h.submit(string(make([]byte, 15000)))
		h.settle()
	}
	first := func() raft.Index {
		for range 4 * retentionTicks {
			h.tick()
			h.settle()
		}
		return h.r.Ledger.Base().ID.Index + 1
	}
	require.EqualValues(t, 1, first())
	h.clock.Now += g.KeepFor / 2
	h.clock.Ahead = 24 * time.Hour
	require.NoError(t, h.Close())
	h.open(1, g, false)
	h.lead()
	require.EqualValues(t, 1, first(), "half of the time has passed")
	h.clock.Now += g.KeepFor
	require.Greater(t, first(), raft.Index(1))
}

// TestAReplacedLogSaysNothingOfTheNewOne: a follower's old uncommitted entries, including a trim,
// are replaced when the log is reset. The new entries count as young, and as not trimmed.
func TestAReplacedLogSaysNothingOfTheNewOne(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	g.KeepBytes, g.KeepFor = 1, time.Minute
	h := newHandNode(t, 3, g)
	data := slices.Repeat([]raft.Kind{raft.KindData}, 60)
	follow := func(m raft.Message, records []ledger.Record) {
		h.say(m, records...)
		h.settle()
	}
	follow(h.appended(1, 0, 0, slices.Concat(data, []raft.Kind{raft.KindTrim}, data)...))
	h.clock.Now += g.KeepFor / 2
	follow(h.appended(1, 121, 0, raft.KindData))
	h.clock.Now += 2 * g.KeepFor

	base := h.r.Ledger.Base()
	base.ID, base.Position, base.Checksum = raft.EntryID{Index: 5, Term: 2}, 1<<12, 1234
	follow(raft.Message{Type: raft.MsgSnapshot, From: "n3", Term: 2, Image: &raft.SnapshotMeta{Base: base}}, nil)
	require.Equal(t, base.ID, h.r.Ledger.Base().ID)
	follow(h.appended(2, 5, 5, slices.Concat(data, data)...))
	follow(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2, Commit: 110}, nil)
	require.EqualValues(t, 110, h.r.progress.applied.Load())
	require.Equal(t, base.ID, h.r.Ledger.Base().ID, "nobody has trimmed this log")
	require.LessOrEqual(t, h.r.driver.retention.limit(diskUse{}), base.ID.Index+1, "nor would this node, if it led")
}
