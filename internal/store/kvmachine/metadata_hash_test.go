package kvmachine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func (f fed) metadataHash() string {
	state, err := f.metadata(f.t.Context(), nil)
	require.NoError(f.t, err)
	require.EqualValues(f.t, f.Applied(), state.applied)
	return fmt.Sprintf("%x", state.hash())
}

func TestTheMetadataHashCoversLeasesSessionsAndUsers(t *testing.T) {
	t.Parallel()
	user := func(name string) []byte {
		return AppendAccess(nil, 0, access.SetUser(access.User{Name: name, Roles: []string{access.AdminRole}}))
	}
	noKey := AppendDelete(nil, []byte("none"))
	seen := map[string]string{}
	for name, body := range map[string][]byte{
		"nothing":        noKey,
		"lease":          AppendGrant(nil, 8, time.Second),
		"longer lease":   AppendGrant(nil, 8, time.Minute),
		"other lease":    AppendGrant(nil, 9, time.Second),
		"renewal":        AppendRenew(nil, 7),
		"clock":          AppendClock(nil, 150),
		"session write":  inOne(noKey, 7, 1, 1),
		"other sequence": inOne(noKey, 7, 2, 1),
		"user":           user("ann"),
		"other user":     user("bob"),
		"quota":          AppendAccess(nil, 0, access.SetQuota(access.Quota{Prefix: []byte("a"), MaxKeys: 1})),
	} {
		m := newFed(t)
		m.ok(AppendGrant(nil, 7, time.Second))
		m.ok(AppendClock(nil, 100))
		m.ok(body)
		require.Zero(t, m.Revision(), "the keys are the same")
		hash := m.metadataHash()
		require.Empty(t, seen[hash], "has the hash of %q", name)
		seen[hash] = name
	}
}

func TestTheMetadataHashIsTheSameAfterASnapshot(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	m := newFed(t)
	m.ok(AppendPut(nil, []byte("large"), make([]byte, largeResult)))
	m.ok(AppendAccess(nil, 0, access.SetQuota(access.Quota{Prefix: []byte("1"), MaxKeys: 100})))
	for i := range 1000 {
		m.do(leaseCommands(rng))
		if i%10 != 0 {
			continue
		}
		snapshot, err := m.Image()
		require.NoError(t, err)
		restored := newFed(t)
		require.NoError(t, restored.Restore(snapshot))
		require.NoError(t, snapshot.Close())
		require.Equal(t, m.metadataHash(), restored.metadataHash(), "after command %d", i)
	}
}

// TestTheMetadataHashIsStable: nodes of different versions are compared by it.
func TestTheMetadataHashIsStable(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendClock(nil, 100))
	m.ok(AppendGrant(nil, 7, time.Second))
	m.ok(inOne(AppendTxn(nil, model.Do(leased("a", 7))), 7, 1, 1))
	m.ok(AppendAccess(nil, 0, access.SetUser(access.User{Name: "ann", Roles: []string{access.AdminRole}}),
		access.SetQuota(access.Quota{Prefix: []byte("a"), MaxKeys: 1})))
	require.Equal(t, "f670cf227bf30d70870733a11e7d9e6923ece9e29fca092032fe9b927a519072", m.metadataHash())
}

func TestTheMetadataHashDoesNotOutwaitItsContext(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.changing <- struct{}{} // Apply hangs
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := m.metadata(ctx, nil)
	require.ErrorIs(t, err, context.Canceled)
}
