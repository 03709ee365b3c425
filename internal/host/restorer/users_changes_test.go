package restorer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// randomAccess returns a valid state. Its names are so few that two states share some.
func randomAccess(r *rand.Rand) *access.State {
	for {
		var changes []access.Change
		for range r.IntN(12) {
			user, role := fmt.Sprint("u", r.IntN(3)), fmt.Sprint("r", r.IntN(2))
			choices := []access.Change{
				access.SetUser(access.User{Name: user, Roles: []string{role}}),
				access.SetUser(access.User{Name: user, Roles: []string{access.AdminRole}}),
				access.SetUser(access.User{Name: user, Roles: []string{role, access.AdminRole}}),
				access.SetRole(access.Role{Name: role, Rules: []access.Rule{{Rights: access.Read, Group: user}}}),
				access.SetToken(access.Token{Hash: access.HashToken(role), User: user}),
				access.SetUserQuota(access.UserQuota{User: user, MaxLeases: 1 + r.Uint32N(2)}),
				access.SetQuota(access.Quota{Prefix: []byte(role), MaxKeys: 1 + r.Uint64N(2)}),
				access.DisableAuth(),
			}
			changes = append(changes, choices[r.IntN(len(choices))])
		}
		if state, err := kvop.LoadAccess(1, changes); err == nil {
			return state
		}
	}
}

func TestTheLatestUsersReplaceAnyOthersWhereverAnEntryEnds(t *testing.T) {
	t.Parallel()
	withoutQuotas := func(s *access.State) []access.Change {
		return slices.DeleteFunc(s.Records(), func(c access.Change) bool { return c.Kind == kvop.AccessQuota })
	}
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		old, latest := randomAccess(r), randomAccess(r)
		require.Empty(t, userChanges(latest, latest))
		if (old.HasUsers() && !latest.HasUsers()) || (old.AuthEnabled() && !latest.AuthEnabled()) {
			continue
		}
		state := old
		for rest := userChanges(old, latest); len(rest) > 0; {
			n := 1
			if state == old && !old.HasUsers() { // The first two changes are small enough for any entry.
				n = min(2, len(rest))
			}
			next, _, err := state.Apply(rest[:n])
			require.NoError(t, err, "seed %d", seed)
			require.True(t, next.AuthEnabled() || !state.AuthEnabled(), "seed %d", seed)
			state, rest = next, rest[n:]
		}
		require.ElementsMatch(t, withoutQuotas(latest), withoutQuotas(state), "seed %d", seed)
		require.ElementsMatch(t, old.Quotas(), state.Quotas(), "seed %d", seed)
	}
}

func TestAccessCommandsFitTheirLimitAndAreNeverRefused(t *testing.T) {
	t.Parallel()
	var changes []access.Change
	for i := range 300 {
		changes = append(changes, access.SetRole(access.Role{Name: fmt.Sprint("role", i)}))
	}
	commands, err := accessCommands(new(access.State), changes, 500)
	require.NoError(t, err)
	require.Greater(t, len(commands), 1)
	for _, command := range commands {
		require.LessOrEqual(t, len(command), 500)
	}
	_, err = accessCommands(new(access.State), []access.Change{access.SetUser(access.User{Name: "a"})}, 500)
	require.ErrorContains(t, err, "at least one with the role admin")
}
