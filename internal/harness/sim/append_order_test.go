package sim

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// pipelines is a cluster in which each node appends asynchronously, with and without a sequence.
type pipelines struct {
	*Cluster
	t                *testing.T
	random           *rand.Rand
	plain, sequences [3]*appendRun
	runs             []*appendRun
	pending          map[uint64]*request.Pending // by the body's checksum
}

func TestAppendsKeepTheirOrderUnderFaults(t *testing.T) {
	for seed := uint64(1); seed <= tier.Pick[uint64](4, 30); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			groups := []config.GroupOptions{{ID: 1, Name: "log", SegmentSize: 1 << 18}}
			p := &pipelines{Cluster: NewCluster(Options{Seed: seed, Groups: groups}), t: t,
				random: rand.New(rand.NewPCG(seed, 2)), pending: map[uint64]*request.Pending{}}
			for i, s := range p.servers {
				require.NoError(t, s.Start())
				p.plain[i] = p.newRun(s, nil)
			}
			p.pass(2 * time.Second)
			for range 150 {
				p.fault()
				for range 3 {
					p.appendEverywhere()
					p.pass(time.Duration(p.random.IntN(300)) * time.Microsecond)
				}
			}
			p.heal()
			p.pass(3 * time.Second)
			p.check()
		})
	}
}

func (p *pipelines) newRun(s *Server, sequence *replica.Sequence) *appendRun {
	run := &appendRun{node: s.id, sequence: sequence}
	p.runs = append(p.runs, run)
	return run
}

func (p *pipelines) pass(d time.Duration) {
	end := p.Now() + d
	require.NoError(p.t, p.Run("time to pass", time.Minute, func() bool { return p.Now() >= end }))
}

func (p *pipelines) heal() {
	for _, from := range p.servers {
		for _, to := range p.servers {
			p.network.ReleaseClass(from.id, to.id, transport.Bulk)
		}
	}
}

// fault delays or loses forwarded appends, or changes the leader.
func (p *pipelines) fault() {
	leader := p.Leader("log")
	other := p.servers[p.random.IntN(3)]
	switch n := p.random.IntN(10); {
	case leader == nil || n < 2:
		p.heal()
		p.pass(20 * time.Millisecond)
	case leader == other:
	case n < 4:
		p.network.HoldClass(other.id, leader.id, transport.Bulk)
	case n < 5:
		p.network.Reset(other.id, leader.id, transport.Bulk)
	case n < 9:
		require.NoError(p.t, leader.node.Group("log").StartTransfer(other.id))
	default:
		p.reelect(leader, other)
	}
}

// reelect delays a follower's appends until their leader has lost and regained its leadership.
func (p *pipelines) reelect(leader, follower *Server) {
	p.heal()
	p.pass(20 * time.Millisecond)
	p.network.HoldClass(follower.id, leader.id, transport.Bulk)
	third := p.servers[3-leader.number-follower.number]
	for _, next := range []*Server{third, leader} {
		p.appendEverywhere()
		p.pass(20 * time.Millisecond)
		if current := p.Leader("log"); current != nil {
			require.NoError(p.t, current.node.Group("log").StartTransfer(next.id))
		}
		p.pass(100 * time.Millisecond)
	}
	p.heal()
	p.pass(20 * time.Millisecond)
}

func (p *pipelines) appendEverywhere() {
	for i, s := range p.servers {
		g := s.node.Group("log")
		o := replica.AppendOptions{Ack: node.Ack(p.random.IntN(3)), Forward: true, Async: true}
		body := fmt.Append(nil, len(p.pending))
		receipt, _ := g.Append(p.t.Context(), o, body) // check expects that a refused body is not in the log
		p.record(p.plain[i], body, receipt)

		if p.sequences[i] == nil {
			p.sequences[i] = p.newRun(s, g.NewSequence(o))
		}
		body = fmt.Append(nil, len(p.pending))
		receipt, err := p.sequences[i].sequence.Append(p.t.Context(), body)
		p.record(p.sequences[i], body, receipt)
		if err != nil && p.random.IntN(2) == 0 {
			p.sequences[i] = nil
		}
	}
}

func (p *pipelines) record(run *appendRun, body []byte, receipt request.Receipt) {
	run.add(body)
	p.pending[ledger.BodyChecksum(body)] = receipt.Pending
}

// check compares the log with the runs, and with the outcome of each append.
func (p *pipelines) check() {
	g := p.Leader("log").node.Group("log")
	indexOf := map[uint64]raft.Index{}
	for i := g.First(); i <= g.Committed(); i++ {
		record, err := g.Record(i)
		require.NoError(p.t, err)
		indexOf[ledger.BodyChecksum(record.Body)] = i
	}
	require.Greater(p.t, len(indexOf), 100)
	for _, run := range p.runs {
		require.NoError(p.t, run.check(indexOf))
	}
	for sum, pending := range p.pending {
		if pending == nil {
			require.Zero(p.t, indexOf[sum])
			continue
		}
		out, known, err := pending.Poll()
		require.True(p.t, known)
		if err == nil && out.Ack != node.AckLeader {
			require.Equal(p.t, out.Index, indexOf[sum])
		} else if err != nil && indexOf[sum] != 0 {
			require.ErrorIs(p.t, err, node.ErrUncertain)
		}
	}
}
