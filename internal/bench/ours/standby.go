package ours

import (
	"context"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/standby"
)

const whileLeaderName = "ledgerkv-whileleader"

// whileLeader is LedgerKV with candidates that call coord.WhileLeader instead of Store.WhileLeading.
type whileLeader struct{ *System }

// Info describes the system. It offers only the election, which keeps it out of all other workloads.
func (w whileLeader) Info() load.Info {
	info := w.System.Info()
	info.Variant = true
	info.Settings = []string{"engine: " + string(w.engine), "candidates call coord.WhileLeader, with the default TTL"}
	info.Shapes = []load.Shape{load.ThreeProcesses}
	info.Kinds = []load.Kind{standby.Campaign}
	return info
}

// Campaign implements standby.Cluster.
func (c *cluster) Campaign(ctx context.Context, node int) ([]standby.Term, error) {
	answer, err := c.seats[node].await(ctx, askCampaign)
	if err != nil {
		return nil, err
	}
	if answer == answerDone {
		return nil, load.ErrUnsupported
	}
	return standby.ParseTerms(answer)
}

// LastIndex implements standby.Cluster.
func (c *cluster) LastIndex(ctx context.Context) (last uint64, _ error) {
	for _, s := range c.seats {
		answer, err := s.await(ctx, askApplied)
		if err != nil {
			return 0, err
		}
		applied, err := strconv.ParseUint(answer, 10, 64)
		if err != nil {
			return 0, err
		}
		last = max(last, applied)
	}
	return last, nil
}
