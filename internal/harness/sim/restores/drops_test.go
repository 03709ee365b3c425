package restores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/raft"
)

// These runs drop stores while some nodes can't reach the archive.

const (
	noBackup violation = "a group has no recent backup although the archive works"
	// backupDue is how long after an outage each group has a backup.
	backupDue = 45 * time.Second
)

// mishap is what happens to a store between its last backup and its drop.
type mishap struct {
	// moves replaces its nodes one after another, and reuse gives its name to a new store.
	moves int
	reuse bool
	// reachesArchive are the nodes without an outage.
	reachesArchive func(m *machine, firstVoters []string) bool
}

func TestSeedsRestoreADroppedStoreWholeOrRefuse(t *testing.T) {
	first := cmp.Or(*firstSeed, tier.Seed())
	for seed := first; seed < first+cmp.Or(*seedCount, tier.Pick[uint64](2, 20)); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newRun(seed)
			s := shape{size: pick(r, 4, 5, 6), voters: pick(r, 0, 3)}
			working := r.random.Uint64() & r.random.Uint64()
			x := mishap{reuse: r.oneIn(3)}
			x.reachesArchive = func(m *machine, _ []string) bool { return working>>m.index&1 == 1 }
			if s.voters == 0 {
				x.moves = r.random.IntN(4)
			}
			r.simulate(t, s, func() {
				if r.oneIn(3) {
					r.restoreCluster(0, nil)
				}
				r.dropAndRestore(x)
				r.createBesideDrops(r.random.Perm(s.size)[:3]...)
			})
		})
	}
}

func TestReplicasThatAMoveHasLeftBehindProveNothing(t *testing.T) {
	r := newRun(1)
	leftBehind := func(m *machine, firstVoters []string) bool { return slices.Contains(firstVoters, m.name) }
	r.simulate(t, shape{size: 6}, func() { r.dropAndRestore(mishap{moves: 3, reachesArchive: leftBehind}) })
}

func TestAnEarlierStoreOfTheNameStaysDropped(t *testing.T) {
	r := newRun(1)
	none := func(*machine, []string) bool { return false }
	r.simulate(t, fourNodes, func() { r.dropAndRestore(mishap{reuse: true, reachesArchive: none}) })
}

func TestRegularDropsDelayNoBackup(t *testing.T) {
	r := newRun(1)
	r.simulate(t, shape{size: 4}, func() {
		r.cluster.SetLeader(0)
		r.createBesideDrops(1, 2, 3)
	})
}

func (r *run) createStore(name string, nodes []string) *group {
	info, err := r.anyHost().CreateGroup(r.ctx, kv.NewGroup{Name: name, Nodes: nodes})
	if err != nil {
		r.fatalf(noService, "creating %s: %v", name, err)
	}
	g := &group{name: name, replicas: len(nodes), knowledge: knowledge{id: info.ID, exists: true}}
	r.update(func() { r.groups = append(r.groups, g) })
	return g
}

func (r *run) setArchive(state int32) {
	for _, m := range r.nodes {
		m.archive.Store(state)
	}
}

// dropAndRestore checks that RestoreGroup refuses or is complete during an outage, and is complete after it.
func (r *run) dropAndRestore(x mishap) {
	r.pause()
	g := r.allGroups()[0]
	r.awaitBackup(g)
	voters := r.lookUp(g.name).Voters
	var callers []*machine
	for _, m := range r.nodes {
		if x.reachesArchive(m, voters) || (len(callers) == 0 && !slices.Contains(voters, m.name) && x.moves == 0) {
			callers = append(callers, m)
		}
	}
	if x.reuse {
		r.dropForGood(g)
		time.Sleep(5 * time.Second)
	}
	r.setArchive(unreachable)
	if x.reuse {
		g = r.createStore(g.name, voters)
		r.update(func() { g.possible = items{"-": true} }) // Its items get other names than the first store's.
		r.fill(g, 20, 16)
	}
	for i := range x.moves {
		r.move(g, voters[i])
	}
	r.fill(g, 3, 16)
	state := r.settle(g)
	r.dropForGood(g)
	for _, m := range callers {
		m.archive.Store(working)
	}
	request := kv.GroupRestore{Name: g.name}
	err := errUnavailable
	if len(callers) > 0 {
		time.Sleep(pick(r, 0, 5*time.Second))
		ctx, cancel := context.WithTimeout(r.ctx, 30*time.Second)
		_, err = pick(r, callers...).host.Load().RestoreGroup(ctx, request)
		cancel()
		r.logf("during the outage, RestoreGroup returns %v", err)
	}
	r.setArchive(working)
	if err != nil && !errors.Is(err, kv.ErrUncertain) {
		if _, err := r.anyHost().RestoreGroup(r.ctx, request); err != nil {
			r.fatalf(noService, "restoring %s after the outage: %v%s", g.name, err, r.describe())
		}
	}
	restored := &group{name: g.name, replicas: g.replicas, knowledge: knowledge{base: state, possible: state}}
	r.update(func() { r.groups = append(r.groups, restored) })
	r.checkRecovery()
}

// move gives a node's replica of a store to the last node that has none.
func (r *run) move(g *group, from string) {
	voters := r.lookUp(g.name).Voters
	var to *machine
	for _, m := range r.nodes {
		if !slices.Contains(voters, m.name) {
			to = m
		}
	}
	id := r.cluster.ID(to.index)
	member, _ := r.cluster.Store(to.index).Members().Configuration.Member(id)
	change := kv.MemberChange{
		Kind: raft.AddLearner, ID: id, Address: member.Address, Promote: true, Replaces: kv.NodeID(from),
	}
	r.await(noService, "moving "+g.name, func(ctx context.Context) error {
		if now := r.lookUp(g.name).Voters; !slices.Contains(now, from) && slices.Contains(now, to.name) {
			return nil
		}
		_, err := r.cluster.Host(r.cluster.LeaderOf(g.name)).Store(g.name).ChangeMembers(ctx, []kv.MemberChange{change}, nil)
		return cmp.Or(err, errors.New("the move is not complete"))
	})
}

// createBesideDrops creates a store right after an outage, while its nodes keep dropping others.
func (r *run) createBesideDrops(indexes ...int) {
	var nodes []string
	for _, i := range indexes {
		nodes = append(nodes, r.nodes[i].name)
	}
	r.setArchive(unreachable)
	time.Sleep(20 * time.Second)
	r.setArchive(working)
	since := time.Now()
	r.createStore("new", nodes)
	ctx, stop := context.WithCancel(r.ctx)
	var trials sync.WaitGroup
	defer trials.Wait()
	defer stop()
	h := r.anyHost()
	trials.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			name := fmt.Sprint("trial", i)
			if _, err := h.CreateGroup(ctx, kv.NewGroup{Name: name, Nodes: nodes}); err == nil {
				_ = h.DropGroup(ctx, name) // Only the end of the run makes it fail.
			}
			_ = clock.Sleep(ctx, 5*time.Second)
		}
	})
	for _, g := range r.allGroups() {
		r.fill(g, 1, 16)
	}
	time.Sleep(backupDue)
	c, err := archive.New(storage{r, &machine{}}, archive.Options{}).Open(r.ctx)
	if err != nil {
		r.fatalf(noBackup, "%v", err)
	}
	for _, g := range r.allGroups() {
		isRecent := func(a archive.GroupRanges) bool { return uint64(a.ID) == r.know(g).id && a.Confirmed.After(since) }
		if !slices.ContainsFunc(c.Series[len(c.Series)-1].Groups, isRecent) {
			r.failf(noBackup, "%s%s", g.name, r.describe())
		}
	}
}
