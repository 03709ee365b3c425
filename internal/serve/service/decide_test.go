package service_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// states returns the access state after each step.
func states(t *testing.T, steps ...[]access.Change) []*access.State {
	t.Helper()
	all := []*access.State{{}}
	for _, changes := range steps {
		next, _, err := all[len(all)-1].Apply(changes)
		require.NoError(t, err)
		all = append(all, next)
	}
	return all
}

var (
	root  = access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})
	alice = rpc.Credentials{Name: "alice"}
)

// request returns one of alice's about the key k, in the store with the users.
func request(op service.Op) service.Request {
	r := service.Request{Caller: service.Caller{Who: alice}, Op: op, Group: "kv", Key: []byte("k"), From: []byte("k")}
	r.Users = true
	return r
}

// onLog returns one of alice's about a log.
func onLog(op service.Op) service.Request {
	r := request(op)
	r.Group, r.Log, r.Users = "log", true, false
	return r
}

func readingTxn() service.Request {
	r, txn := request(service.OpTxn), model.Do(model.Get([]byte("k")))
	r.Txn = (*service.StoreTxn)(&txn)
	return r
}

// TestNobodyIsDeniedByOldRights: nor let in by the state of a node that has yet to hear of users.
func TestNobodyIsDeniedByOldRights(t *testing.T) {
	t.Parallel()
	s := states(t, []access.Change{root},
		[]access.Change{access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}})})
	put, get := request(service.OpPut), request(service.OpGet)
	handed, other, txn := put, get, readingTxn()
	handed.Forward, other.Users = true, false
	change := request(service.OpChangeAccess)
	change.Forward = true
	for name, c := range map[string]struct {
		request  service.Request
		state    *access.State
		caughtUp bool
		reach    bool
		allowed  uint64
	}{
		"with a right":                    {put, s[2], true, false, 3},
		"without one":                     {put, s[1], true, true, 2},
		"without users":                   {put, s[0], true, false, 1},
		"not caught up":                   {put, s[0], false, true, 1},
		"a read, not caught up":           {get, s[0], false, false, 0},
		"a transaction that reads":        {txn, s[0], false, false, 1},
		"a read elsewhere, not caught up": {other, s[0], false, true, 0},
		"forwarded":                       {handed, s[0], true, false, 1},
		"a change of rights":              {change, s[0], true, false, 1},
	} {
		a := c.request
		known := service.Known{State: c.state, CaughtUp: c.caughtUp}
		reach, denied := a.Decide(known)
		require.Nil(t, denied, name)
		require.Equal(t, c.reach, reach, name)
		require.Equal(t, c.allowed, a.Allowed(), name)
		known.Newest = true
		reach, denied = a.Decide(known)
		require.False(t, reach, name)
		require.Equal(t, c.state == s[1], denied != nil, name)
	}
}

// TestWhatWasKnownBefore counts while the store with the users can't say anything, or not the
// newest.
func TestWhatWasKnownBefore(t *testing.T) {
	t.Parallel()
	get, put := request(service.OpGet), request(service.OpPut)
	log, status := onLog(service.OpLogGet), request(service.OpStatus)
	for name, c := range map[string]struct {
		request          service.Request
		users, none      bool
		without, reaches bool // allowed without the store; has to reach the newest state with it
	}{
		"a read after users":          {get, true, false, false, true},
		"a read after none":           {get, false, true, true, false},
		"the first read":              {get, false, false, true, false},
		"the first read of a log":     {log, false, false, true, true},
		"a read of a log after none":  {log, false, true, true, false},
		"a write after none":          {put, false, true, true, true},
		"a question for the status":   {status, true, false, true, false},
		"a read of a log after users": {log, true, false, false, true},
	} {
		a := c.request
		_, denied := a.Decide(service.Known{HadUsers: c.users, HadNone: c.none})
		require.Equal(t, c.without, denied == nil, name)
		reach, _ := a.Decide(service.Known{
			State: new(access.State), HadUsers: c.users,
			HadNone: c.none,
		})
		require.Equal(t, c.reaches, reach, name)
	}
}

// TestWhatFollowsWhenRightsChange: what was read by older rights is looked at again, and a write
// that was refused for them is carried out again, unless a part of it was.
func TestWhatFollowsWhenRightsChange(t *testing.T) {
	t.Parallel()
	s := states(t,
		[]access.Change{root, access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}})},
		[]access.Change{root})
	changed := &model.InvalidError{Field: "access", Err: model.ErrAccessChanged}
	partly := fmt.Errorf("%w: %w", kv.ErrUncertain, changed)
	for name, c := range map[string]struct {
		request service.Request
		now     *access.State
		err     error
		next    service.Next
	}{
		"a read":                           {request(service.OpGet), s[1], nil, service.Finish},
		"a read by older rights":           {request(service.OpGet), s[2], nil, service.Recheck},
		"one in a transaction":             {readingTxn(), s[2], nil, service.Recheck},
		"a watch, which is looked after":   {request(service.OpWatch), s[2], nil, service.Finish},
		"a write":                          {request(service.OpPut), s[2], nil, service.Finish},
		"a write that was refused":         {request(service.OpPut), s[2], changed, service.Repeat},
		"one that was refused half-way":    {request(service.OpDelete), s[2], partly, service.Finish},
		"a change of rights by older ones": {request(service.OpChangeAccess), s[2], changed, service.Repeat},
		"one of another version":           {request(service.OpChangeAccess), s[1], changed, service.Finish},
	} {
		a := c.request
		_, denied := a.Decide(service.Known{State: s[1], CaughtUp: true})
		require.Nil(t, denied, name)
		require.Equal(t, c.next, a.After(c.now, c.err), name)
	}
}

// TestAStreamEndsWithItsRight: nothing is sent that was read after a right was revoked, even if
// that happened during the read.
func TestAStreamEndsWithItsRight(t *testing.T) {
	t.Parallel()
	s := states(t,
		[]access.Change{root, access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}})},
		[]access.Change{root, access.SetUser(access.User{Name: "alice"})})
	now := s[1]
	watch := request(service.OpWatch)
	stream := rights.NewStream(alice, "kv", watch.Needs(), func() *access.State { return now })
	require.NoError(t, stream.Read(func() error { return nil }))
	err := stream.Read(func() error { now = s[2]; return nil })
	require.ErrorContains(t, err, "the user alice may not read the keys")
	require.Equal(t, err, stream.Read(func() error { panic("it is over") }))
}

// TestNobodyIsAllowedByStaleRights: those of a node that has just started, or is cut off.
func TestNobodyIsAllowedByStaleRights(t *testing.T) {
	t.Parallel()
	s := states(t, []access.Change{access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}})})
	put := request(service.OpPut)
	for name, c := range map[string]struct {
		request service.Request
		reach   bool
	}{
		"a read":               {request(service.OpGet), true},
		"one in a transaction": {readingTxn(), true},
		"an append":            {onLog(service.OpAppend), true},
		"a put":                {put, false},
		"the status":           {request(service.OpStatus), false},
	} {
		for _, k := range []service.Known{{}, {CaughtUp: true, CutOff: true}, {CutOff: true, Newest: true}} {
			k.State = s[1]
			a := c.request
			reach, denied := a.Decide(k)
			require.Nil(t, denied, name)
			require.Equal(t, c.reach && !k.Newest, reach, name)
		}
	}
	put.Forward = true
	_, denied := put.Decide(service.Known{HadNone: true})
	require.NotNil(t, denied, "a node that has lost its state forwards no write")
}

func TestAPermissionFromTheLowestKeyCoversTheStore(t *testing.T) {
	t.Parallel()
	for from, whole := range map[string]bool{"\x00": true, "\x00\x00": false} {
		role := access.Role{Name: "all", Rules: []access.Rule{{Rights: access.Write, From: []byte(from)}}}
		user := access.User{Name: "alice", Roles: []string{"all"}}
		s := states(t, []access.Change{root, access.SetRole(role), access.SetUser(user)})
		require.Equal(t, whole, s[1].User("alice").Allows(access.Write, "kv", nil, nil))
	}
}
