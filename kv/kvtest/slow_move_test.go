package kvtest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAMoveIsReportedAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3})
		spares := c.AddReplicas(2) // No other group needs the link between them.
		from, to := spares[0], spares[1]
		_, err := c.Host(from).CreateGroup(t.Context(), kv.NewGroup{Name: "acme", Nodes: []string{string(c.ID(from))}})
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		c.Cut(from, to)
		m, _ := c.Store(to).Members().Configuration.Member(c.ID(to))
		add := kv.MemberChange{Kind: raft.AddLearner, ID: m.ID, Address: m.Address, Promote: true, Replaces: c.ID(from)}
		_, err = c.Host(from).Store("acme").ChangeMembers(t.Context(), []kv.MemberChange{add}, nil)
		require.NoError(t, err)
		problemsAfter := func(d time.Duration) (codes []string) {
			time.Sleep(d)
			for _, p := range c.Host(to).Problems() {
				codes = append(codes, p.Code)
			}
			return codes
		}
		require.NotContains(t, problemsAfter(55*time.Second), "replica_moving")
		require.Contains(t, problemsAfter(15*time.Second), "replica_moving")
		c.Heal()
		require.NotContains(t, problemsAfter(20*time.Second), "replica_moving")
	})
}
