package rights_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/rights"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// args are arguments that need no decoding.
type args struct{ rpc.Message }

func (a args) Decode(into rpc.Message) error {
	reflect.ValueOf(into).Elem().Set(reflect.ValueOf(a.Message).Elem())
	return nil
}

// replica is one of the store with the users.
type replica struct {
	format uint32
	role   raft.Role
}

func (r replica) Format() uint32       { return r.format }
func (r replica) Role() node.RoleState { return node.RoleState{Role: r.role} }

// states gives the access state after each of some steps.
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

func request(verb rpc.Verb, message rpc.Message) rights.Request {
	return rights.Request{Who: alice, Verb: verb, Group: "kv", Users: true, Args: args{message}}
}

// TestNobodyIsDeniedByOldRights: nor let in by the state of a node that has yet to hear of users.
func TestNobodyIsDeniedByOldRights(t *testing.T) {
	t.Parallel()
	s := states(t, []access.Change{root}, []access.Change{access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}})})
	put, get := request(rpc.VerbPut, &rpc.PutArgs{Key: []byte("k")}), request(rpc.VerbGet, &rpc.GetArgs{Key: []byte("k")})
	handed, other, txn := put, get, request(rpc.VerbTxn, &rpc.TxnArgs{Txn: model.Do(model.Get([]byte("k")))})
	handed.HandOn, other.Users = true, false
	change := request(rpc.VerbChangeAccess, &rpc.ChangeAccessArgs{})
	change.HandOn = true
	old, newer := replica{format: 1}, replica{format: kvmachine.FormatAccess}
	for name, c := range map[string]struct {
		request  rights.Request
		state    *access.State
		replica  replica
		caughtUp bool
		reach    bool
		allowed  uint64
	}{
		"with a right":                              {put, s[2], newer, true, false, 3},
		"without one":                               {put, s[1], newer, true, true, 2},
		"without users":                             {put, s[0], newer, true, false, 1},
		"in an old format":                          {put, s[0], old, true, false, 0},
		"not caught up":                             {put, s[0], newer, false, true, 1},
		"a read, not caught up":                     {get, s[0], old, false, false, 0},
		"a transaction that reads":                  {txn, s[0], old, false, false, 0},
		"a read elsewhere, not caught up":           {other, s[0], old, false, true, 0},
		"forwarded":                                 {handed, s[0], newer, true, false, 1},
		"forwarded in an old format":                {handed, s[0], old, true, true, 0},
		"not forwarded after all":                   {handed, s[0], replica{format: 1, role: raft.Leader}, true, false, 0},
		"a change of rights that raises the format": {change, s[0], old, true, false, 1},
	} {
		a := rights.Authorization{Request: c.request}
		known := rights.Known{State: c.state, Replica: c.replica, CaughtUp: c.caughtUp}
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
	get, put := request(rpc.VerbGet, &rpc.GetArgs{Key: []byte("k")}), request(rpc.VerbPut, &rpc.PutArgs{Key: []byte("k")})
	log, status := rights.Request{Verb: rpc.VerbLogGet, Group: "log", Log: true, Args: args{&rpc.LogGetArgs{}}}, rights.Request{Verb: rpc.VerbStatus}
	for name, c := range map[string]struct {
		request          rights.Request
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
		a := rights.Authorization{Request: c.request}
		_, denied := a.Decide(rights.Known{HadUsers: c.users, HadNone: c.none})
		require.Equal(t, c.without, denied == nil, name)
		reach, _ := a.Decide(rights.Known{State: new(access.State), Replica: replica{format: kvmachine.FormatAccess}, HadUsers: c.users, HadNone: c.none})
		require.Equal(t, c.reaches, reach, name)
	}
}

// TestWhatFollowsWhenRightsChange: what was read by older rights is looked at again, and a write
// that was refused for them is carried out again, unless a part of it was.
func TestWhatFollowsWhenRightsChange(t *testing.T) {
	t.Parallel()
	s := states(t, []access.Change{root, access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}})}, []access.Change{root})
	changed := &model.InvalidError{Field: "access", Err: model.ErrAccessChanged}
	partly := fmt.Errorf("%w: %w", kv.ErrUncertain, changed)
	for name, c := range map[string]struct {
		request rights.Request
		now     *access.State
		err     error
		next    rights.Next
	}{
		"a read":                           {request(rpc.VerbGet, &rpc.GetArgs{Key: []byte("k")}), s[1], nil, rights.Finish},
		"a read by older rights":           {request(rpc.VerbGet, &rpc.GetArgs{Key: []byte("k")}), s[2], nil, rights.Recheck},
		"one in a transaction":             {request(rpc.VerbTxn, &rpc.TxnArgs{Txn: model.Do(model.Get([]byte("k")))}), s[2], nil, rights.Recheck},
		"a watch, which is looked after":   {request(rpc.VerbWatch, &rpc.WatchArgs{}), s[2], nil, rights.Finish},
		"a write":                          {request(rpc.VerbPut, &rpc.PutArgs{Key: []byte("k")}), s[2], nil, rights.Finish},
		"a write that was refused":         {request(rpc.VerbPut, &rpc.PutArgs{Key: []byte("k")}), s[2], changed, rights.Repeat},
		"one that was refused half-way":    {request(rpc.VerbDelete, &rpc.DeleteArgs{Key: []byte("k")}), s[2], partly, rights.Finish},
		"a change of rights by older ones": {request(rpc.VerbChangeAccess, &rpc.ChangeAccessArgs{}), s[2], changed, rights.Repeat},
		"one of another version":           {request(rpc.VerbChangeAccess, &rpc.ChangeAccessArgs{Seen: 7}), s[1], changed, rights.Finish},
	} {
		a := rights.Authorization{Request: c.request}
		_, denied := a.Decide(rights.Known{State: s[1], Replica: replica{format: kvmachine.FormatAccess}, CaughtUp: true})
		require.Nil(t, denied, name)
		require.Equal(t, c.next, a.After(c.now, c.err), name)
	}
}

// TestAStreamEndsWithItsRight: nothing is sent that was read behind the end of a right, even if
// that came while it was read.
func TestAStreamEndsWithItsRight(t *testing.T) {
	t.Parallel()
	s := states(t, []access.Change{root, access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}})}, []access.Change{root, access.SetUser(access.User{Name: "alice"})})
	now := s[1]
	stream := rights.NewStream(request(rpc.VerbWatch, &rpc.WatchArgs{From: []byte("k")}), func() *access.State { return now })
	require.NoError(t, stream.Read(func() error { return nil }))
	err := stream.Read(func() error { now = s[2]; return nil })
	require.ErrorContains(t, err, "the user alice may not read the keys")
	require.Equal(t, err, stream.Read(func() error { panic("it is over") }))
}

// TestNobodyIsAllowedByStaleRights: those of a node that has just started, or is cut off.
func TestNobodyIsAllowedByStaleRights(t *testing.T) {
	t.Parallel()
	s := states(t, []access.Change{access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}})})
	put := request(rpc.VerbPut, &rpc.PutArgs{Key: []byte("k")})
	for name, c := range map[string]struct {
		request rights.Request
		reach   bool
	}{
		"a read":               {request(rpc.VerbGet, &rpc.GetArgs{Key: []byte("k")}), true},
		"one in a transaction": {request(rpc.VerbTxn, &rpc.TxnArgs{Txn: model.Do(model.Get([]byte("k")))}), true},
		"an append":            {rights.Request{Who: alice, Verb: rpc.VerbAppend, Group: "log", Log: true}, true},
		"a put":                {put, false},
		"the status":           {rights.Request{Who: alice, Verb: rpc.VerbStatus}, false},
	} {
		for _, k := range []rights.Known{{}, {CaughtUp: true, CutOff: true}, {CutOff: true, Newest: true}} {
			k.State, k.Replica = s[1], replica{format: kvmachine.FormatAccess}
			a := rights.Authorization{Request: c.request}
			reach, denied := a.Decide(k)
			require.Nil(t, denied, name)
			require.Equal(t, c.reach && !k.Newest, reach, name)
		}
	}
	put.HandOn = true
	_, denied := (&rights.Authorization{Request: put}).Decide(rights.Known{HadNone: true})
	require.NotNil(t, denied, "a node that has lost its state forwards no write")
}
