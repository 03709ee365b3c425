package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// referenceRun proposes the entries of a workload, delayed and reordered, while nodes crash and are
// cut off. Every replica has to return the results of a reference machine that never restarts.
type referenceRun struct {
	*members
	workload entryWorkload
	random   *rand.Rand
	// delayed are the entries that are not proposed yet.
	delayed [][]byte
	// reference applies the committed entries one at a time, and results has the digests of its results.
	reference *kvmachine.Machine
	results   map[statemachine.Index]uint64
	reached   map[string]bool
}

// entryWorkload is what a referenceRun proposes and checks.
type entryWorkload interface {
	// draw returns an entry or nil. m is the machine of any replica.
	draw(m *kvmachine.Machine) []byte
	// check is called once for each committed entry, in order. It has to call applyToReference.
	check(e statemachine.Entry) error
}

func newReferenceRun(
	t *testing.T, seed uint64, random *rand.Rand, workload entryWorkload, reached map[string]bool,
) *referenceRun {
	r := &referenceRun{workload: workload, random: random, reached: reached,
		reference: kvmachine.NewMachine(btree.New()), results: map[statemachine.Index]uint64{}}
	opts := powerOptions(seed, seed%2 == 0, nil)
	machines := opts.Machines
	opts.Groups = opts.Groups[kvAt : kvAt+1]
	opts.Machines = func(server int, group raft.GroupID) (statemachine.Factory, func(*rand.Rand)) {
		factory, crashed := machines(server, group)
		return referenceFactory{factory, r}, crashed
	}
	r.members = &members{Cluster: NewCluster(opts), t: t}
	return r
}

func (r *referenceRun) applyToReference(e statemachine.Entry) (statemachine.Result, error) {
	results := make([]statemachine.Result, 1)
	err := r.reference.Apply([]statemachine.Entry{e}, e.Index, results)
	r.results[e.Index] = digest(&results[0])
	return results[0], err
}

// referenceFactory opens machines that report to a run.
type referenceFactory struct {
	statemachine.Factory
	run *referenceRun
}

func (f referenceFactory) Open(p statemachine.Place) (statemachine.Machine, error) {
	m, err := f.Factory.Open(p)
	if err != nil {
		return nil, err
	}
	return &referenceMachine{m.(*kvmachine.Machine), f.run}, nil
}

type referenceMachine struct {
	*kvmachine.Machine
	run *referenceRun
}

// Apply compares each result with that of the reference.
func (m *referenceMachine) Apply(
	entries []statemachine.Entry, to statemachine.Index, results []statemachine.Result,
) error {
	for i := range entries {
		entries[i].Unheard = false
	}
	if err := m.Machine.Apply(entries, to, results); err != nil {
		return err
	}
	for i, e := range entries {
		if e.Index > m.run.reference.Applied() {
			if err := m.run.workload.check(e); err != nil {
				return fmt.Errorf("entry %d: %w", e.Index, err)
			}
		}
		if digest(&results[i]) != m.run.results[e.Index] {
			return fmt.Errorf("entry %d: replicas differ, and one returns %v", e.Index, results[i])
		}
	}
	return nil
}

func (r *referenceRun) pick() *Server { return r.servers[r.random.IntN(len(r.servers))] }

// work sends requests for some time. Their outcomes don't matter: check sees those that commit.
func (r *referenceRun) work(d time.Duration) {
	for end := r.Now() + d; r.Now() < end; r.runFor(tick) {
		for range 5 {
			if s := r.pick(); s.node != nil {
				if body := r.workload.draw(kvmachine.Of(s.node.Group(kvGroup))); body != nil {
					r.delayed = append(r.delayed, body)
				}
			}
		}
		for len(r.delayed) > 16 {
			i := r.random.IntN(len(r.delayed))
			if l := r.Leader(kvGroup); l != nil {
				_, _ = l.node.Group(kvGroup).Append(r.t.Context(), replica.AppendOptions{Async: true}, r.delayed[i])
			}
			r.delayed = slices.Delete(r.delayed, i, i+1)
		}
	}
}

// fault makes one thing go wrong while the workload runs, and repairs it.
func (r *referenceRun) fault(kind int) {
	switch s := r.pick(); {
	case s.node == nil:
	case kind == 0:
		s.PowerCut()
	case kind == 1:
		s.disk.CrashAt(s.disk.Ops() + 1 + r.random.IntN(8))
	case kind == 2:
		for _, other := range r.servers {
			if other != s {
				r.network.Hold(s.id, other.id)
				r.network.Hold(other.id, s.id)
			}
		}
	default:
		r.cutAll()
	}
	r.work(between(r.random, 100*time.Millisecond, 2*time.Second))
	r.network.HealAll()
	r.restart()
	r.leader()
	r.work(between(r.random, 100*time.Millisecond, 400*time.Millisecond))
}

func (r *referenceRun) restart() {
	for _, s := range r.servers {
		if s.node == nil {
			require.NoError(r.t, s.Start())
		}
	}
}

// runFaults starts the cluster and runs the workload under each kind of fault. When it returns, all
// nodes run and have applied the same entries.
func (r *referenceRun) runFaults() {
	r.restart()
	r.until("the newest format", func() bool { return r.servers[0].node.Group(kvGroup).Format() >= config.HighestFormat })
	r.write(1)
	for round := range 8 {
		r.fault(round % 4)
	}
	for _, s := range r.servers {
		if s.node != nil {
			s.PowerCut() // which also cancels a crash that is still due
		}
	}
	r.restart()
	r.write(1)
	r.settled(r.servers...)
	for _, s := range r.servers {
		if s.node.Group(kvGroup).Ledger().EngineEpoch() > firstEpoch {
			r.reached[reachedInstall] = true
		}
	}
	require.NoError(r.t, r.Violation())
}
