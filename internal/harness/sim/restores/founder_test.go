package restores

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
)

// These runs lose the disk of the founder that has loaded the backup. No operator helps.

// newRunWithOneDeclaredGroup returns a run in which no group has its only copy on the founder once the catalog begins.
func newRunWithOneDeclaredGroup() *run {
	r := newRun(1)
	r.reconfigure = func(_ int, opts *kv.HostOptions) { opts.Groups = opts.Groups[:1] }
	return r
}

func TestTheFoundersDiskIsLostAtEachStep(t *testing.T) {
	for i, at := range clusterSteps {
		both := []int{0, 3}
		for _, voters := range tier.Pick(both[i%2:][:1], both) {
			t.Run(fmt.Sprint(at, " ", voters), func(t *testing.T) {
				traps := []trap{{step: at, fault: founderLoss, lasts: time.Second}}
				r := newRunWithOneDeclaredGroup()
				r.simulate(t, shape{size: 4, voters: voters}, func() { r.restoreCluster(0, traps) })
				r.requireStruck(t, traps)
				_, emptied := r.reached.Load(awaitsFounder)
				require.False(t, emptied, "the nodes had to be emptied")
			})
		}
	}
}

func TestTheOtherFoundersRecordTheGroupsOfALostOne(t *testing.T) {
	r := newRunWithOneDeclaredGroup()
	r.simulate(t, fourNodes, func() {
		r.createTenant(kv.NewGroup{Name: "everywhere"}, 3, 16) // The founder has loaded it, and postponed the others.
		r.setOthersArchive(failingReads)
		h := r.restoreUntilCatalog()
		founder := r.nodes[0]
		r.crash(founder)
		r.cluster.Wipe(founder.index)
		r.cluster.Heal()
		r.start(founder)
		ctx, cancel := context.WithTimeout(r.ctx, 20*time.Second) // Backups run meanwhile.
		defer cancel()
		_, err := h.CreateGroup(ctx, kv.NewGroup{Name: "acme"})
		require.ErrorIs(r.t, err, kv.ErrNoCatalog)
		r.setOthersArchive(working)
		r.checkRecovery()
	})
}

// setOthersArchive sets the way to the archive of all nodes but the first, which loads the backup.
func (r *run) setOthersArchive(state int32) {
	for _, m := range r.nodes[1:] {
		m.archive.Store(state)
	}
}
