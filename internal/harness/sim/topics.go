package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Each replica of the log has a topic index. It must find exactly the committed entries that its
// log still holds, across restarts, power cuts, trims and snapshots. Each entry is a message in one
// of a few queues, chosen by the checksum of its body, with its index as the offset. An index has
// its own disk and random source, and runs when its node applies entries, so it does not affect the
// rest of the run.

// topicQueues is how many queues there are.
const topicQueues = 3

// topicIndex is a host's index.
type topicIndex struct {
	host   *host
	random *rand.Rand
	disk   *disk.Disk
	// index follows the log during one life of the host.
	index *topics.Index
	life  int
}

// indexTopics runs a host's index for one turn or, if all is set, until it reaches the end of the log.
func (w *World) indexTopics(l *host, all bool) {
	if l.topics == nil {
		l.topics = &topicIndex{
			host:   l,
			random: rand.New(rand.NewPCG(w.Plan.Seed, uint64(3000+l.number))),
			disk:   disk.New(w.Plan.Seed + uint64(l.number)),
		}
	}
	l.topics.follow(all)
}

// follow runs the index for one turn if the host's log can be trusted, and checks what it finds. If
// all is set, it runs until the end of the log.
func (x *topicIndex) follow(all bool) {
	l := x.host
	if !l.isHealthy() || !l.up() || l.disk.Crashed() || (!all && x.random.IntN(3) == 0) {
		return
	}
	l.disk.Peek(func() {
		if x.index == nil || x.life != l.life {
			x.open()
		}
		for more := true; more && x.index != nil; more = more && all {
			var err error
			more, err = x.index.Turn()
			if l.corruption.active && errors.As(err, new(*ledger.CorruptionError)) {
				break // The same index has to continue once the log is repaired.
			}
			if err != nil {
				x.failed(err)
				return
			}
		}
		if x.index != nil {
			x.look()
		}
	})
}

// open opens the index on what the host's last life has left.
func (x *topicIndex) open() {
	if x.index != nil {
		x.disk = x.disk.Crash(disk.Cut{Seed: x.random.Uint64(), Garbage: true})
		x.host.world.coverage.add(topicsReopened)
	}
	if x.random.IntN(4) == 0 {
		x.disk.CrashAt(1 + x.random.IntN(40)) // its power is cut while it writes
	}
	var err error
	x.life = x.host.life
	x.index, err = topics.Open(topics.Options{
		Dir:       "topics",
		FS:        x.disk,
		Log:       x.host.groups[logAt],
		Parse:     x.parse,
		FileBytes: worldSegment,
		Manual:    true,
		Logger:    slog.New(slog.DiscardHandler),
	})
	if err != nil {
		x.failed(err)
	}
}

// failed handles an error, which only a power cut or a failed flush of the log explains. The index
// is opened again, and has to find every message once the node has restarted.
func (x *topicIndex) failed(err error) {
	if _, flush := errors.AsType[*ledger.FailedError](err); !flush && !errors.Is(err, disk.ErrCrashed) {
		x.violate("fails: %v", err)
	}
	x.disk, x.index = x.disk.Crash(disk.Cut{Seed: x.random.Uint64(), Garbage: true}), nil
}

// parse maps an entry to a message. No body is written twice.
func (x *topicIndex) parse(body []byte, m *topics.Message) bool {
	sum := ledger.BodyChecksum(body)
	m.Topic, m.Queue, m.Offset = []byte("log"), int32(sum%topicQueues), int64(x.host.world.laws.indexOf[logAt][sum])
	return m.Offset > 0
}

// look compares some messages of a queue with what was committed.
func (x *topicIndex) look() {
	first, last := x.host.groups[logAt].Ledger().BaseID().Index+1, x.index.Status().Indexed
	from := raft.Index(0)
	if last >= first && x.random.IntN(4) > 0 {
		from = first + raft.Index(x.random.Uint64N(uint64(last-first)+1))
	}
	x.compare(int32(x.random.IntN(topicQueues)), from, 4)
}

// compare requires the index to find the messages of a queue from an entry on, at most limit of
// them, and no others.
func (x *topicIndex) compare(queue int32, from raft.Index, limit int) {
	committed := x.host.world.laws.committed[logAt]
	first, last := x.host.groups[logAt].Ledger().BaseID().Index+1, x.index.Status().Indexed
	if last > raft.Index(len(committed)) {
		x.violate("has entry %d, and only %d are committed", last, len(committed))
		return
	}
	places, err := x.index.From(topics.Queue{Topic: "log", ID: queue}, int64(from), limit, nil)
	if err != nil {
		x.violate("does not answer: %v", err)
		return
	}
	found := 0
	for i := max(from, first); i <= last && found < limit; i++ {
		e := &committed[i-1]
		if e.kind != raft.KindData || int32(e.body%topicQueues) != queue {
			continue
		}
		if found == len(places) || places[found].Offset != int64(i) ||
			places[found].Position != e.position+raft.RecordHeaderSize {
			x.violate("finds %v in queue %d from entry %d on, and lacks entry %d at %d",
				places, queue, from, i, e.position)
			return
		}
		found++
	}
	if found != len(places) {
		x.violate("finds %v in queue %d from entry %d on, and the log from %d to %d has only %d of them",
			places, queue, from, first, last, found)
	}
}

// compareTopics runs the indexes of converged nodes to the end of the log, and compares all of them.
func (w *World) compareTopics(hosts []*host) error {
	for _, l := range hosts {
		w.indexTopics(l, true)
		if x := l.topics; w.violation == nil && x.index != nil {
			if at, applied := x.index.Status().Indexed, l.groups[logAt].Applied(); at != applied {
				x.violate("ends at entry %d, expected %d", at, applied)
			}
			for q := range int32(topicQueues) {
				l.disk.Peek(func() { x.compare(q, 0, 1<<30) })
			}
		}
	}
	return w.violation
}

func (x *topicIndex) violate(format string, args ...any) {
	x.host.world.violate(fmt.Errorf("topics: the index of %s "+format, append([]any{x.host.id}, args...)...))
}
