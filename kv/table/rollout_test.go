package table_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

var (
	rolloutSeed  = flag.Uint64("seed", tier.Seed(), "the first seed of TestRolloutUnderFaults")
	rolloutSeeds = flag.Uint64("seeds", tier.Pick[uint64](1, 100), "the number of seeds of TestRolloutUnderFaults")
)

// The table has two batches of rows, of which every tenth is written.
const members, busyEvery = 280, 10

type memberV1 struct {
	Email, City string
	Visits      int
}

type memberV2 struct {
	memberV1
	// NewVisits counts the writes of version 2, and Migrated the runs of its migration.
	NewVisits, Migrated int
}

// service is one version of a program.
type service interface {
	prepare(context.Context, kv.DB) error
	request(*testing.T, *kv.Tx, *rand.Rand) error
	verify(context.Context, kv.DB) error
}

type serviceOf[V any] struct {
	members *table.Table[int, V]
	indexes []*table.Secondary[string, int, V]
	// cityOf is the function of the first index.
	cityOf func(V) string
	// visit changes the fields that only this version has, and returns the others.
	visit func(*kv.Tx, *V) *memberV1
}

func startV1() service {
	s := &serviceOf[memberV1]{members: table.New[int, memberV1]("members")}
	s.cityOf = func(m memberV1) string { return m.City }
	s.indexes = append(s.indexes, table.Index(s.members, "city", s.cityOf))
	s.visit = func(_ *kv.Tx, m *memberV1) *memberV1 { return m }
	return s
}

func startV2() service {
	s := &serviceOf[memberV2]{members: table.New[int, memberV2]("members")}
	s.cityOf = func(m memberV2) string { return strings.ToLower(m.City) }
	s.indexes = append(s.indexes, table.Index(s.members, "city", s.cityOf).Version(2),
		table.UniqueIndex(s.members, "email", func(m memberV2) string { return m.Email }))
	s.members.Migrate("count", func(_ int, m *memberV2) error {
		m.Migrated++
		return nil
	})
	s.visit = func(tx *kv.Tx, m *memberV2) *memberV1 {
		m.NewVisits++
		tx.Add([]byte("count/new visits"), 1)
		return &m.memberV1
	}
	return s
}

func (s *serviceOf[V]) prepare(ctx context.Context, db kv.DB) error {
	return table.Prepare(ctx, db, s.members)
}

func (s *serviceOf[V]) verify(ctx context.Context, db kv.DB) (err error) {
	for _, index := range s.indexes {
		err = errors.Join(err, index.Verify(ctx, db))
	}
	return err
}

// request changes a row, or compares a query with the table.
func (s *serviceOf[V]) request(t *testing.T, tx *kv.Tx, random *rand.Rand) error {
	if random.IntN(4) == 0 {
		return s.compare(t, tx)
	}
	key := random.IntN(members/busyEvery) * busyEvery
	row, err := s.members.Get(tx, key)
	if err != nil {
		return err
	}
	m := s.visit(tx, &row)
	m.Visits++
	m.Email = fmt.Sprint(key, "@", m.Visits)
	m.City = []string{"oslo", "Oslo", "Rome"}[random.IntN(3)]
	s.members.Put(tx, key, row)
	tx.Add([]byte("count/visits"), 1)
	return nil
}

func (s *serviceOf[V]) compare(t *testing.T, tx *kv.Tx) error {
	var got, want []int
	for row, err := range s.indexes[0].Where("oslo").RowsIn(tx) {
		if err != nil {
			return err
		}
		got = append(got, row.Key)
	}
	for row, err := range s.members.Query().RowsIn(tx) {
		if err != nil {
			return err
		}
		if s.cityOf(row.Value) == "oslo" {
			want = append(want, row.Key)
		}
	}
	assert.Equal(t, want, got)
	return nil
}

// replica runs the version that it should, on one node. It starts over whenever the node has.
type replica struct {
	t       *testing.T
	cluster *kvtest.Cluster
	node    int
	random  *rand.Rand
	start   func() service
	running service
	store   *kv.Store
	served  int
}

func (r *replica) work(ctx context.Context) {
	time.Sleep(time.Duration(r.random.IntN(3)) * 50 * time.Millisecond)
	var err error
	if store := r.cluster.Store(r.node); r.running == nil || store != r.store {
		starting := r.start()
		if err = starting.prepare(ctx, store); err == nil {
			r.running = starting
			r.store = store
		}
	} else if err = kv.Update(ctx, store, r.request); err == nil {
		r.served++
	}
	for _, schema := range []error{
		table.ErrDuplicate, table.ErrNotBuilt, table.ErrIndexMismatch, table.ErrEncodingMismatch, kv.ErrNotFound,
	} {
		assert.NotErrorIs(r.t, err, schema)
	}
	assert.NotErrorAs(r.t, err, new(*table.DecodeError))
	assert.NotErrorAs(r.t, err, new(*kv.InvalidError))
}

func (r *replica) request(tx *kv.Tx) error { return r.running.request(r.t, tx, r.random) }

// Three replicas go from version 1 to 2, back, and forward again, one at a time.
func TestRolloutUnderFaults(t *testing.T) {
	for seed := *rolloutSeed; seed < *rolloutSeed+*rolloutSeeds && !t.Failed(); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { rollOut(t, seed) })
		})
	}
}

func rollOut(t *testing.T, seed uint64) {
	ctx := t.Context()
	cluster := kvtest.NewWith(t, 3, kvtest.Options{Seed: seed})
	require.NoError(t, kv.Update(ctx, cluster.Store(0), func(tx *kv.Tx) error {
		rows := table.New[int, memberV1]("members")
		for key := range members {
			rows.Put(tx, key, memberV1{Email: fmt.Sprint(key)})
		}
		return nil
	}))
	// In each step one replica changes its version. The next step follows when it has served some requests.
	const steps, requestsPerStep = 9, 15
	var step atomic.Int64
	var workloads []func(context.Context)
	for node := range 3 {
		r := &replica{t: t, cluster: cluster, node: node, start: startV1,
			random: rand.New(rand.NewPCG(seed, uint64(node)))}
		deployed := int64(-1)
		workloads = append(workloads, func(ctx context.Context) {
			switch current := step.Load(); {
			case current == deployed && r.served >= requestsPerStep:
				step.Add(1)
			case current != deployed && current < steps && int(current%3) == node:
				deployed = current
				r.start = []func() service{startV2, startV1, startV2}[current/3]
				r.running = nil
				r.served = 0
			}
			r.work(ctx)
		})
	}
	for round := 0; step.Load() < steps && !t.Failed(); round++ {
		require.Less(t, round, 20, "the rollout is stuck at step %d", step.Load())
		cluster.RunFaults(15*time.Second, workloads...)
	}

	store := cluster.Store(cluster.Leader())
	require.NoError(t, startV1().verify(ctx, store))
	require.NoError(t, startV2().verify(ctx, store))
	var visits, newVisits int
	for m, err := range table.New[int, memberV2]("members").All(ctx, store) {
		require.NoError(t, err)
		require.Equal(t, 1, m.Migrated)
		visits += m.Visits
		newVisits += m.NewVisits
	}
	counted := map[string]string{"count/visits": fmt.Sprint(visits), "count/new visits": fmt.Sprint(newVisits)}
	require.Equal(t, dump(t, store, "count/"), counted)
}
