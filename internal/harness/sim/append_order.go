package sim

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// appendRun is a series of asynchronous appends that one caller has made on one replica.
type appendRun struct {
	node raft.NodeID
	// sequence is nil if the run may have holes.
	sequence *replica.Sequence
	// sums are the checksums of the bodies, in the order of the calls.
	sums []uint64
}

func (r *appendRun) add(bodies ...[]byte) {
	for _, body := range bodies {
		r.sums = append(r.sums, ledger.BodyChecksum(body))
	}
}

// check compares the run with the indexes at which its bodies were committed.
func (r *appendRun) check(indexOf map[uint64]raft.Index) error {
	var last raft.Index
	hole := false
	for _, sum := range r.sums {
		switch at := indexOf[sum]; {
		case at == 0:
			hole = true
		case at <= last:
			return fmt.Errorf("entry %d of the log was appended on %s after entry %d", at, r.node, last)
		case hole && r.sequence != nil:
			return fmt.Errorf("entry %d of the log follows a hole in a sequence of %s", at, r.node)
		default:
			last = at
		}
	}
	return nil
}

// appender holds the runs of a host's current replica of the log.
type appender struct {
	group     *replica.Group
	all       *appendRun
	sequences map[replica.AppendOptions]*appendRun
}

// appendInOrder appends to the log, and records the order. An odd number of bodies continues a sequence.
func (l *host) appendInOrder(o replica.AppendOptions, bodies [][]byte) (request.Receipt, error) {
	a := &l.appender
	g := l.groups[logAt]
	if a.group != g {
		*a = appender{group: g, all: l.newAppendRun(nil), sequences: map[replica.AppendOptions]*appendRun{}}
	}
	if l.knowsRunningLeader() {
		a.all.add(bodies...)
	}
	if len(bodies)%2 == 0 {
		return g.Append(context.Background(), o, bodies...)
	}
	if run := a.sequences[o]; run != nil {
		receipt, err := run.sequence.Append(context.Background(), bodies...)
		if !errors.Is(err, node.ErrSequenceBroken) {
			run.add(bodies...)
			return receipt, err
		}
	}
	run := l.newAppendRun(g.NewSequence(o))
	a.sequences[o] = run
	run.add(bodies...)
	return run.sequence.Append(context.Background(), bodies...)
}

// knowsRunningLeader reports whether the host knows a leader of the log that is up.
func (l *host) knowsRunningLeader() bool {
	leader := l.groups[logAt].Role().Leader
	if leader == raft.None {
		return false
	}
	return l.world.hosts[l.world.number(leader)].up()
}

func (l *host) newAppendRun(s *replica.Sequence) *appendRun {
	run := &appendRun{node: l.id, sequence: s}
	l.world.laws.appendRuns = append(l.world.laws.appendRuns, run)
	return run
}

// checkAppendOrder checks that appends were committed in the order of the calls, and that sequences
// have no holes.
func (k *laws) checkAppendOrder() error {
	for _, run := range k.appendRuns {
		if err := run.check(k.indexOf[logAt]); err != nil {
			return err
		}
	}
	return nil
}
