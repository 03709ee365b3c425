package access_test

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// root is the first user of each test.
var root = access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})

func prefix(right access.Right, group, p string) access.Rule {
	return access.Rule{Rights: right, Group: group, From: []byte(p), To: model.PrefixEnd([]byte(p))}
}

func apply(t *testing.T, s *access.State, changes ...access.Change) *access.State {
	t.Helper()
	next, _, err := s.Apply(changes)
	require.NoError(t, err)
	require.Equal(t, s.Version+1, next.Version)
	return next
}

func TestRights(t *testing.T) {
	t.Parallel()
	s := apply(t, new(access.State), root,
		access.SetRole(access.Role{Name: "orders",
			Rules: []access.Rule{prefix(access.Read|access.Write, "kv", "orders/"), prefix(access.Read, "kv", "orders0")}}),
		access.SetRole(access.Role{Name: "tail", Rules: []access.Rule{{Rights: access.Read, From: []byte("x")},
			{Rights: access.Write | access.Members, Group: "log"}}}),
		access.SetUser(access.User{Name: "alice", Roles: []string{"orders", "tail"}}), access.SetUser(access.User{Name: "nobody"}))
	alice := s.User("alice")
	for _, c := range []struct {
		right    access.Right
		group    string
		from, to string // to "∞": no upper bound
		may      bool
	}{
		{access.Read, "kv", "orders/", "orders0", true},
		{access.Read, "kv", "orders/", "orders1", true}, // two rules together
		{access.Write, "kv", "orders/", "orders1", false},
		{access.Write, "kv", "orders/1", "orders/2", true},
		{access.Write, "kv", "order", "orders/2", false},
		{access.Write, "other", "orders/1", "orders/2", false},
		{access.Read, "kv", "orders/", "∞", false},
		{access.Read, "any", "y", "∞", true},
		{access.Read, "any", "w", "∞", false},
		{access.Lease, "kv", "orders/", "orders0", false},
	} {
		to := []byte(c.to)
		if c.to == "∞" {
			to = nil
		}
		require.Equal(t, c.may, alice.Allows(c.right, c.group, []byte(c.from), to), "%+v", c)
		require.True(t, s.User("root").Allows(c.right, c.group, []byte(c.from), to), "%+v", c)
		require.False(t, s.User("nobody").Allows(c.right, c.group, []byte(c.from), to), "%+v", c)
	}
	require.True(t, alice.AllowsKey(access.Write, "kv", []byte("orders/1")))
	require.False(t, alice.AllowsKey(access.Write, "kv", []byte("orders0")), "the end is not in the interval")
	require.False(t, alice.AllowsKey(access.Admin, "kv", []byte("orders/1")))
	some := apply(t, s, access.SetRole(access.Role{Name: "tail",
		Rules: []access.Rule{{Rights: access.Admin, From: []byte("x")}}})).User("alice")
	require.True(t, some.AllowsKey(access.Read, "kv", []byte("a")) && some.Allows(access.Read, "kv", nil, nil),
		"the right to everything has no keys")
	require.True(t, alice.Has(access.Members, "log"))
	require.False(t, alice.Has(access.Members, "kv"))
}

func TestWhatCannotBe(t *testing.T) {
	t.Parallel()
	s := apply(t, new(access.State), root, access.SetRole(access.Role{Name: "orders", Rules: []access.Rule{{Rights: access.Read}}}),
		access.SetUser(access.User{Name: "alice", Roles: []string{"orders"}}))
	long := strings.Repeat("x", kvlimit.MaxAccessNameBytes+1)
	for name, c := range map[string]struct {
		change access.Change
		says   string
	}{
		"the last administrator": {access.RemoveUser("root"), "nobody could change rights"},
		"its role taken away":    {access.SetUser(access.User{Name: "root"}), "nobody could change rights"},
		"a role in use":          {access.RemoveRole("orders"), `"alice" has the role "orders"`},
		"an unknown role":        {access.SetUser(access.User{Name: "bob", Roles: []string{"order"}}), `the role "order"`},
		"another admin role":     {access.SetRole(access.Role{Name: access.AdminRole}), "always there"},
		"no name":                {access.SetUser(access.User{}), "found none"},
		"a long name":            {access.SetUser(access.User{Name: long}), "at most 128 bytes"},
		"a line in a name":       {access.SetUser(access.User{Name: "a\nb"}), "control characters"},
		"an empty interval": {access.SetRole(access.Role{Name: "r",
			Rules: []access.Rule{{Rights: access.Read, From: []byte("b"), To: []byte("a")}}}), "to a greater one"},
		"no right":                 {access.SetRole(access.Role{Name: "r", Rules: []access.Rule{{}}}), "some of the rights"},
		"a token of nobody":        {access.SetToken(access.Token{User: "bob"}), `no user "bob"`},
		"a quota without a limit":  {access.SetQuota(access.Quota{Prefix: []byte("a")}), "found none"},
		"a record that is cut off": {access.Change{Kind: kvop.AccessUser, Name: "a", Record: []byte{1, 0, 9}}, "expected 2 bytes more"},
		"bytes behind a record":    {access.Change{Kind: kvop.AccessUser, Name: "a", Record: []byte{1, 0, 0, 0, 7}}, "expected its end"},
		"a time without end":       {access.SetToken(access.Token{User: "root", Expires: time.Unix(1<<40, 0)}), "expected a time"},
		"a newer record":           {access.Change{Kind: kvop.AccessUser, Name: "a", Record: []byte{2, 0, 0, 0}}, "version 1"},
		"an unknown kind":          {access.Change{Kind: 9, Name: "a", Record: []byte{1}}, "kind"},
	} {
		_, _, err := s.Apply([]access.Change{access.SetUser(access.User{Name: "carol"}), c.change})
		require.ErrorContains(t, err, c.says, name)
		require.ErrorAs(t, err, new(*model.InvalidError), name)
		require.Nil(t, s.User("carol"), "nothing of a refused change is made")
	}
}

func TestTokensGoWithTheirUser(t *testing.T) {
	t.Parallel()
	mine, hers := access.HashToken("mine"), access.HashToken("hers")
	made := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := apply(t, new(access.State), root, access.SetUser(access.User{Name: "alice"}),
		access.SetToken(access.Token{Hash: mine, User: "root"}),
		access.SetToken(access.Token{Hash: hers, User: "alice", Created: made, Expires: made.Add(time.Hour)}))
	token, found := s.Token(hers)
	require.True(t, found)
	require.Equal(t, access.Token{Hash: hers, User: "alice", Created: made, Expires: made.Add(time.Hour)}, token)
	next, all, err := s.Apply([]access.Change{access.RemoveUser("alice")})
	require.NoError(t, err)
	require.Equal(t, []access.Change{access.RemoveUser("alice"), access.RemoveToken(hers)}, all)
	_, found = next.Token(hers)
	require.False(t, found)
	_, found = next.Token(mine)
	require.True(t, found)

	// A new user of the same name begins without the tokens of the old one.
	again := access.Token{Hash: access.HashToken("new"), User: "alice"}
	next, all, err = s.Apply([]access.Change{access.RemoveUser("alice"), access.SetUser(access.User{Name: "alice"}),
		access.SetToken(again)})
	require.NoError(t, err)
	require.Equal(t, []access.Token{again, {Hash: mine, User: "root"}}, next.Tokens())
	require.Equal(t, access.RemoveToken(hers), all[1])
}

func TestRecordsMakeTheSameState(t *testing.T) {
	t.Parallel()
	s := apply(t, new(access.State), root,
		access.SetRole(access.Role{Name: "orders", Rules: []access.Rule{prefix(access.Read, "kv", "orders/")}}),
		access.SetUser(access.User{Name: "alice", Roles: []string{"orders"}}),
		access.SetToken(access.Token{Hash: access.HashToken("t"), User: "alice"}),
		access.SetQuota(access.Quota{Prefix: []byte("b"), MaxBytes: 1, MaxKeys: 2, Rate: 3}),
		access.SetQuota(access.Quota{Prefix: []byte("a"), MaxKeys: 2}))
	again, err := kvop.LoadAccess(s.Version, s.Records())
	require.NoError(t, err)
	require.Equal(t, s, again)
	require.Equal(t, "a", string(again.Quotas()[0].Prefix), "in order")
}

// FuzzRecord changes a state by any record: one that is taken is kept as it was written.
func FuzzRecord(f *testing.F) {
	start, _, err := new(access.State).Apply([]access.Change{root})
	require.NoError(f, err)
	for _, c := range apply(&testing.T{}, start, access.SetQuota(access.Quota{Prefix: []byte("b"), MaxBytes: 1}),
		access.SetToken(access.Token{User: "root"}),
		access.SetRole(access.Role{Name: "orders", Rules: []access.Rule{prefix(access.Read, "kv", "orders/")}})).Records() {
		f.Add(uint8(c.Kind), c.Name, c.Record)
	}
	f.Fuzz(func(t *testing.T, kind uint8, name string, record []byte) {
		change := access.Change{Kind: access.Kind(kind), Name: name, Record: bytes.Clone(record)}
		s, _, err := start.Apply([]access.Change{change})
		if err != nil || record == nil {
			return
		}
		again, err := kvop.LoadAccess(s.Version, s.Records())
		if err != nil || !reflect.DeepEqual(s, again) {
			t.Fatalf("%+v gives %+v, and its records %+v (%v)", change, s, again, err)
		}
		if !slices.ContainsFunc(s.Records(), func(c access.Change) bool { return reflect.DeepEqual(c, change) }) {
			t.Fatalf("%+v was accepted, and is written as one of %+v", change, s.Records())
		}
	})
}

func TestPasswordsAndQuotasOfUsers(t *testing.T) {
	t.Parallel()
	password := access.Password("ann", access.HashToken("key"), [16]byte{1, 2, 3})
	quota := access.UserQuota{User: "ann", MaxLeases: 1, MaxWatches: 2, WriteRate: 1 << 40}
	s := apply(t, new(access.State), root, access.SetUser(access.User{Name: "ann"}), access.SetToken(password),
		access.SetUserQuota(quota))
	s = apply(t, s, access.SetUser(access.User{Name: "ann", Roles: []string{access.AdminRole}}))
	loaded, err := kvop.LoadAccess(s.Version, s.Records())
	require.NoError(t, err)
	require.Equal(t, []access.Token{password}, loaded.User("ann").Tokens)
	require.Equal(t, quota, loaded.User("ann").Quota)
	require.Equal(t, `set token "password:ann": user ann`, access.SetToken(password).String())

	for _, bad := range []access.Change{
		access.SetUserQuota(access.UserQuota{User: "ann"}),
		access.SetUserQuota(access.UserQuota{User: "nobody", MaxLeases: 1}),
		access.SetToken(access.Token{User: "ann", Salt: password.Salt}),
	} {
		_, _, err := s.Apply([]access.Change{bad})
		require.ErrorAs(t, err, new(*model.InvalidError), "%v", bad)
	}

	s, all, err := s.Apply([]access.Change{access.RemoveUser("ann")})
	require.NoError(t, err)
	require.Equal(t, []access.Change{access.RemoveUser("ann"), access.RemoveUserQuota("ann"), access.RemoveToken(password.Hash)}, all)
	require.Equal(t, []access.Change{root}, s.Records())
}
