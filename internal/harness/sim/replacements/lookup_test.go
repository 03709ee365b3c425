package replacements

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
)

func TestAVoterSeesItsSuccessorBehindADeadNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &run{random: rand.New(rand.NewPCG(1, 0))}
		r.simulate(t, true, func(r *run) {
			old := r.bootstrap()
			r.replace(old, "new", firstSecret)
			r.network.divide(true)
			back := r.withDisksOf(old[:1])
			back[0].archiveResolvedAt = time.Now().Add(6 * time.Second)
			r.start(back)
			if bridge.Node(back[0].store.Host().Node()).Fenced() == nil {
				r.failf(secondCluster, "an old voter has started without knowing of it: %s", back[0].describe())
			}
		})
	})
}
