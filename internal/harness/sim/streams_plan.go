package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/raft"
)

// StreamPlan says how the clients of a plan use streams.
type StreamPlan struct {
	// Count is the number of streams that the clients share; 0 in a plan without streams.
	Count int
	// Tuning has thresholds so small that a run reaches them.
	Tuning kvmachine.StreamTuning
	// Retention: the clients set limits of size and age. Deletes: they delete streams.
	Retention, Deletes bool
	// Turnover: every original member of the store is replaced by a new node.
	Turnover bool
	// Drain: at the end all messages expire or are deleted, and the logs have to be trimmed.
	Drain bool
	// Sparse: the messages are a small part of the log, so that they are moved. The clients also trim.
	Sparse bool
	// Delays: some messages of the last stream are delayed. No workers release them.
	Delays bool
}

// longestWithStreams bounds Plan.Length with streams, whose checks take time of their own.
const longestWithStreams = 7 * time.Second

// drawStreams enables streams in half of the plans that allow them. Plans with small disks don't,
// because the store has to stay small there. Nor do plans with users: the model of streams does not
// know permissions and quotas.
func (p *Plan) drawStreams(r *rand.Rand) {
	if r.IntN(2) == 0 && !p.Rough && !p.Users && p.Disk == 0 {
		p.addStreams(r)
	}
}

// DrawWithStreams is Draw, except that every plan has streams. A seed whose plan has none stands for
// another seed, which is in Plan.Seed.
func DrawWithStreams(seed uint64) Plan {
	for ; ; seed += 1 << 44 {
		if p := Draw(seed); p.Streams.Count > 0 {
			return p
		}
	}
}

func (p *Plan) addStreams(r *rand.Rand) {
	p.Streams = StreamPlan{Count: 1 + r.IntN(3), Retention: r.IntN(8) > 0, Deletes: r.IntN(3) == 0,
		Turnover: r.IntN(3) == 0 && !p.MinorityFull, Drain: r.IntN(4) == 0}
	p.Streams.Tuning = kvmachine.StreamTuning{
		IndexRows: 1 + r.IntN(16), IndexDelay: between(r, 100*time.Millisecond, time.Second),
		IndexBytes: [...]int{0, 0, 300}[r.IntN(3)], MaxPending: [...]int{0, 0, 8}[r.IntN(3)],
	}
	p.Leases = p.Leases || (!p.Nested && r.IntN(8) == 0) // for sessions
	p.Think = time.Duration(p.Clients) * between(r, 20*time.Millisecond, 50*time.Millisecond)
	if !p.MinorityFull {
		p.Length = min(p.Length, longestWithStreams)
	}
	p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool { return f.At >= p.Length })
	p.Large = p.Large || r.IntN(4) > 0
	if !p.MinorityFull {
		p.drawAppendBursts(r)
	}
	if p.Streams.Retention && p.KeepFor == 0 && r.IntN(3) == 0 {
		p.drawThroughout(JumpClock, r)
	}
	if p.Streams.Turnover {
		p.drawTurnover(r)
	}
	own := rand.New(rand.NewPCG(p.Seed, 0x30fe)) // leaves the later draws as they are
	p.Streams.Sparse = own.IntN(2) == 0
	p.Streams.Tuning.MoveMessages = 4 << own.IntN(5)
	if p.Streams.Sparse && own.IntN(2) == 0 {
		p.Streams.Retention = false
	}
	if p.Streams.Retention && !p.Streams.Drain && own.IntN(2) == 0 {
		p.Streams.Delays = true
		p.Streams.Tuning.HeldAllowance = 250 << own.IntN(6)
	}
}

// drawAppendBursts fills segments of the store's log, so that it is trimmed. In half of the plans a
// node misses that, and needs a snapshot while the faults last.
func (p *Plan) drawAppendBursts(r *rand.Rand) {
	for range 6 {
		at := time.Duration(r.Int64N(int64(p.Length * 3 / 4)))
		p.Faults = append(p.Faults, Fault{Kind: AppendBurst, At: 500*time.Millisecond + at, Draw: r.Uint64()})
	}
	if r.IntN(2) == 0 {
		kind := [...]FaultKind{PowerCut, Isolate}[r.IntN(2)]
		p.Faults = append(p.Faults, Fault{Kind: kind, At: p.Length / 8, For: p.Length / 2, Draw: r.Uint64()})
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// drawTurnover adds the replacement of three nodes to the other faults. No disk loses data, as that
// would use up the new nodes.
func (p *Plan) drawTurnover(r *rand.Rand) {
	p.Nodes, p.Skew = 3, p.Skew[:3]
	p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool {
		return f.Kind.destroysData() || f.Kind.changesMembers()
	})
	for range p.Nodes {
		at := p.Length/3 + time.Duration(r.Int64N(int64(p.Length*2/3)))
		p.Faults = append(p.Faults, Fault{Kind: ReplaceNode, At: at, For: p.Length, Draw: r.Uint64()})
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// replacement is the change by which the i-th spare node takes the place of the i-th founder.
func (w *World) replacement(i int) []raft.MemberChange {
	spare := w.hosts[w.Plan.Nodes+i]
	return []raft.MemberChange{{Kind: raft.AddLearner, ID: spare.id, Promote: true, Replaces: w.hosts[i].id}}
}

// replaceNext begins to replace the next founder in the store. It reports whether one was left.
func (w *World) replaceNext(fault int) bool {
	i := len(w.memberRequests) // A plan with a turnover has no other changes of members.
	if i >= w.Plan.Nodes {
		return false
	}
	until := w.Now() + w.Plan.Faults[fault].For
	w.memberRequests = append(w.memberRequests,
		&memberRequest{fault: fault, at: kvAt, changes: w.replacement(i), until: until})
	w.schedule.add(w.Now(), changeEvent, 0, i)
	return true
}

// finishTurnover replaces the founders that the faults have left in the store. All nodes must be
// healthy.
func (w *World) finishTurnover() error {
	if !w.Plan.Streams.Turnover {
		return nil
	}
	for i, founder := range w.founders() {
		spare := w.hosts[w.Plan.Nodes+i]
		spare.format = w.program
		if spare.up() && spare.knows < w.program { // or the leader would refuse it
			spare.die(true)
			spare.restartIn(time.Millisecond)
		}
		x := &memberRequest{at: kvAt, changes: w.replacement(i), force: true}
		w.memberRequests = append(w.memberRequests, x)
		next := w.Now()
		added := func() bool {
			named := w.laws.members[kvAt].named(spare.id)
			if !named && w.Now() >= next && !w.changeSucceeded(x) {
				next = w.Now() + pollEvery
				w.submitMemberRequest(x)
			}
			return named
		}
		what := fmt.Sprintf("the replacement of %s", founder.id)
		if err := w.run("the start of "+what, convergeWithin, added); err != nil {
			return err
		}
		hosts := w.healthy()
		replaced := func() bool { return w.converged(hosts) && !slices.Contains(w.members(kvAt), founder) }
		if err := w.run(what, convergeWithin, replaced); err != nil {
			return err
		}
	}
	if w.streams.oldestRetained() > 0 {
		w.coverage.add(membersReplacedWithMessages)
	}
	return nil
}
