package kvmachine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// refusalIn applies an entry in the given format and returns why it was refused, or nil.
func (f fed) refusalIn(format uint32, body []byte) error {
	f.t.Helper()
	entry := statemachine.Entry{Index: f.Applied() + 1, Format: format, Body: body}
	results := make([]statemachine.Result, 1)
	require.NoError(f.t, f.Apply([]statemachine.Entry{entry}, entry.Index, results))
	refusal, _ := results[0].Data.(error)
	return refusal
}

func TestLeasesAreCountedForTheirOwner(t *testing.T) {
	f := newFed(t)
	grant := func(id model.LeaseID, user string) error {
		return f.refusalIn(FormatOwners, AppendOwnedGrant(nil, id, time.Second, session.Owner{User: user, MaxLeases: 2}))
	}
	f.ok(AppendGrant(nil, 9, time.Hour))
	require.NoError(t, grant(1, "ann"))
	require.NoError(t, grant(2, "ann"))
	require.ErrorIs(t, grant(3, "ann"), model.ErrQuota)
	require.ErrorIs(t, grant(2, "ann"), model.ErrLeaseExists, "a repeated grant learns that it has succeeded")
	require.NoError(t, grant(4, "bob"))
	require.ErrorIs(t, grant(5, ""), kvop.ErrMalformed)

	f = fed{NewMachine(f.engine), t} // loads the attributes
	for id, want := range map[model.LeaseID]string{1: "ann", 4: "bob", 9: ""} {
		owner, found := LeaseOwner(f.Machine, id)
		require.True(t, found)
		require.Equal(t, want, owner)
	}
	require.ErrorIs(t, grant(3, "ann"), model.ErrQuota)
	f.ok(AppendRevoke(nil, 1))
	require.NoError(t, grant(3, "ann"))
	f.ok(AppendClock(nil, 100))
	f.ok(AppendClock(nil, 5000))
	f.ok(AppendClock(nil, 10_000))
	require.NoError(t, grant(6, "ann"))
	require.NoError(t, grant(7, "ann"), "expired leases do not count")
}

func TestFormat4RefusesWhatOlderNodesDoNotKnow(t *testing.T) {
	f := newFed(t)
	f.ok(AppendAccess(nil, 0, access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})))
	f.ok(AppendAccess(nil, 0, access.SetToken(access.Password("root", access.HashToken("unsalted"), [16]byte{}))))
	for _, body := range [][]byte{
		AppendOwnedGrant(nil, 1, time.Second, session.Owner{User: "root"}),
		AppendAccess(nil, 0, access.SetUserQuota(access.UserQuota{User: "root", MaxLeases: 1})),
		AppendAccess(nil, 0, access.RemoveUserQuota("root")),
		AppendAccess(nil, 0, access.SetToken(access.Password("root", access.HashToken("salted"), [16]byte{1}))),
	} {
		require.Error(t, f.refusalIn(FormatAccess, body))
		require.NoError(t, f.refusalIn(FormatOwners, body))
	}
}

func TestMetadataHashCoversOwners(t *testing.T) {
	hashes := map[string]bool{}
	for _, owner := range []string{"", "ann", "bob"} {
		hashes[string((&metadata{leases: []leaseCopy{{id: 1, owner: owner}}, access: new(access.State)}).hash())] = true
	}
	require.Len(t, hashes, 3)
}
