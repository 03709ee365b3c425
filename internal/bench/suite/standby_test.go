package suite

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/standby"
)

// unfenced is a system whose nodes all get the same token.
type unfenced struct{}

func (unfenced) Info() load.Info {
	return load.Info{Name: "unfenced", Shapes: load.Shapes, Kinds: []load.Kind{standby.Campaign}, Operable: true}
}

func (unfenced) Start(context.Context, load.Setup) (load.Cluster, error) {
	return &unfencedCluster{}, nil
}

type unfencedCluster struct {
	load.Cluster
	load.Operator
	active int
}

func (u *unfencedCluster) Campaign(_ context.Context, node int) ([]standby.Term, error) {
	if node != u.active {
		return nil, nil
	}
	return []standby.Term{{Token: 7, Began: time.Unix(int64(node), 0)}}, nil
}

func (u *unfencedCluster) Break(context.Context, int, load.Fault) error {
	u.active++
	return nil
}

func (u *unfencedCluster) Leader(context.Context) (int, error)     { return u.active, nil }
func (*unfencedCluster) LastIndex(context.Context) (uint64, error) { return 0, nil }
func (*unfencedCluster) Mend(context.Context, int) error           { return nil }
func (*unfencedCluster) Close() error                              { return nil }

func TestARunFailsIfTokensDoNotRise(t *testing.T) {
	t.Parallel()
	r, text, err := run(t, t.Context(), "-workloads", "standby,standby-idle", "-systems", "unfenced", "-runs", "1",
		"-warm-up", "0", "-window", "100ms", "-scale", "0.001")
	require.ErrorContains(t, err, "expected rising tokens, but node 1 got 7 after node 0 had got 7", text)
	require.Len(t, r.Results, 1, "the idle candidates were measured")
}
