package restores

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The steps and faults that a replacement adds to those of a restore.

const (
	catchUp    step = "a backup before the verification"
	swap       step = "the swap"
	swapped    step = "the first news of the swap"
	lastBackup step = "the replaced store's last backup"
	removal    step = "the removal of the replaced store"
)

const (
	callerCrash     fault = "a power cut of the caller"
	callerIsolation fault = "a partition around the caller"
	storeCutOff     fault = "a partition around a majority of the present store"
	ownOutage       fault = "an outage of the archive for one node"
	rival           fault = "the same replacement on another node"
)

// swapping is the part of a round that replaces a store.
type swapping struct {
	tenant *tenant
	// first is the operator's first call, before it is made.
	first  replacement
	caller *machine
	// voters are those of the store that is replaced.
	voters []string
	// The test's goroutine owns these.
	allowsRival, hadRival bool
	// loadedAt is when the first node began to load the new store, and swappedAt when one first knew of the swap.
	// The round's mutex guards them.
	loadedAt, swappedAt time.Time
}

// hasSwapped reports whether a node knows that the store was replaced.
func (s *swapping) hasSwapped(m *machine) bool {
	h := m.host.Load()
	if h == nil {
		return false
	}
	return slices.ContainsFunc(bridge.Node(h.Node()).Loader.State().Groups, func(g catalog.Group) bool {
		return g.Name == tenantName && g.Active && uint64(g.ID) > s.first.from
	})
}

// swapStepOf is stepOf for the steps that follow the start of the new store. REQUIRES: mu.
func (d *round) swapStepOf(m *machine, op disk.Op) step {
	s := d.swapping
	if s == nil {
		return ""
	}
	if d.seen[loading] && s.loadedAt.IsZero() {
		s.loadedAt = time.Now()
	}
	if s.hasSwapped(m) && s.swappedAt.IsZero() {
		s.swappedAt = time.Now()
		return swapped
	}
	unlinks := op.Kind == disk.OpRemove || op.Kind == disk.OpRename
	switch {
	case !s.hasSwapped(m) && d.seen[claim] && strings.Contains(op.Path, "/"+datadir.CatalogDir+"/"):
		return swap
	case s.hasSwapped(m) && unlinks && strings.Contains(op.Path, datadir.ReplicaName(raft.GroupID(s.first.from))):
		return removal
	}
	return ""
}

// uploadStep returns the step to which a node's upload belongs, or "". REQUIRES: mu.
func (d *round) uploadStep(m *machine) step {
	switch {
	case d.swapping == nil:
	case !d.seen[verification]:
		return catchUp
	case d.swapping.hasSwapped(m) && slices.Contains(d.swapping.voters, m.name):
		return lastBackup
	}
	return ""
}

// cutOffStore separates a majority of the replaced store from the other nodes. If those have the catalog's majority,
// the store goes on acknowledging writes after the swap.
func (r *run) cutOffStore(s *swapping) {
	voters := slices.Clone(s.voters)
	r.random.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	if i := slices.Index(voters, s.caller.name); i >= 0 {
		voters = append(slices.Delete(voters, i, i+1), s.caller.name)
	}
	side := voters[:len(voters)/2+1]
	for _, a := range r.nodes {
		for _, b := range r.nodes {
			if slices.Contains(side, a.name) != slices.Contains(side, b.name) {
				r.cluster.Cut(a.index, b.index)
			}
		}
	}
}

// startRival repeats the operator's call while that may still run.
func (r *run) startRival(d *round) {
	s, h := d.swapping, r.anyHost()
	if h == nil || !s.allowsRival {
		return
	}
	s.hadRival = true
	second := s.first
	r.operate(d, 40*time.Second, func(ctx context.Context) { s.tenant.call(ctx, h, &second) })
}
