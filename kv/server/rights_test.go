package server_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/raft"
)

// as returns a connection to a node with a token.
func (c *testCluster) as(n *testNode, token string) *testNode {
	c.t.Helper()
	return &testNode{conn: c.dial(n.address, token)}
}

func toAccess(all ...access.Change) *rpc.ChangeAccessArgs {
	args := &rpc.ChangeAccessArgs{}
	for _, c := range all {
		args.Changes = append(args.Changes,
			rpc.AccessRecord{Kind: uint8(c.Kind), Name: []byte(c.Name), Record: c.Record, Removed: c.Record == nil})
	}
	return args
}

func tokenOf(user string) access.Change {
	return access.SetToken(access.Token{Hash: sha256.Sum256([]byte(user)), User: user})
}

func (c *testCluster) denied(n *testNode, group string, verb rpc.Verb, args rpc.Message, says string) {
	c.t.Helper()
	err := n.conn.Call(c.context(), group, verb, args, &rpc.Empty{})
	answer := new(rpc.Error)
	require.ErrorAs(c.t, err, &answer)
	require.Equal(c.t, rpc.CodeDenied, answer.Code, "%v", err)
	require.Contains(c.t, answer.Message, says)
}

// TestUsersCloseTheCluster: from the first one on nothing goes without being one, and each may do
// what its roles say.
func TestUsersCloseTheCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, follows := c.leader("kv")
		root := access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})
		err := leads.conn.Call(c.context(), "kv", rpc.VerbChangeAccess, toAccess(root), &rpc.Empty{})
		require.ErrorContains(t, err, "no client could log in")
		expired := access.SetToken(access.Token{Hash: [32]byte{1}, User: "root", Expires: time.Now().Add(-time.Hour)})
		err = leads.conn.Call(c.context(), "kv", rpc.VerbChangeAccess, toAccess(root, expired), &rpc.Empty{})
		require.ErrorContains(t, err, "no client could log in")
		orders := access.Role{Name: "orders", Rules: []access.Rule{{Rights: access.Read | access.Write, Group: "kv",
			From: []byte("orders/"), To: []byte("orders0")}}}
		call[rpc.ChangeAccessResult](c, leads, "kv", rpc.VerbChangeAccess, toAccess(root, tokenOf("root"), access.SetRole(orders),
			access.SetUser(access.User{Name: "alice", Roles: []string{"orders"}}), tokenOf("alice")))

		const none = "present a client certificate or a token"
		for verb := rpc.Verb(1); int(verb) < rpc.Verbs; verb++ {
			if !verb.Streams() {
				c.denied(leads, "kv", verb, &rpc.Empty{}, none)
			}
		}
		c.denied(leads, "log", rpc.VerbAppend, &rpc.AppendArgs{}, none)
		c.denied(c.as(leads, "bob"), "kv", rpc.VerbStatus, &rpc.Empty{}, "the token is not known here")

		alice, near := c.as(leads, "alice"), c.as(follows, "alice")
		call[rpc.PutResult](c, alice, "kv", rpc.VerbPut, &rpc.PutArgs{Key: []byte("orders/1")})
		local := rpc.GetArgs{Key: []byte("orders/1"), GetOptions: model.GetOptions{Level: model.Local}}
		call[rpc.GetResult](c, near, "kv", rpc.VerbGet, &local)
		for _, x := range []struct {
			group string
			verb  rpc.Verb
			args  rpc.Message
			says  string
		}{
			{"kv", rpc.VerbPut, &rpc.PutArgs{Key: []byte("other")}, `the user alice may not write "other" in the group kv`},
			{"kv", rpc.VerbGet, &rpc.GetArgs{Key: []byte("other")}, `may not read "other"`},
			{"kv", rpc.VerbRange, &rpc.RangeArgs{}, "may not read the keys from"},
			{"kv", rpc.VerbDelete, &rpc.DeleteArgs{Range: &model.RangeOptions{Prefix: []byte("order")}}, "may not write the keys from"},
			{"kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: model.If(model.ModRevision([]byte("other")).Equals(1)).Then(model.Put([]byte("orders/2"), nil))}, `may not read "other"`},
			{"kv", rpc.VerbGrant, &rpc.GrantArgs{Lease: 1, TTL: time.Second}, "may not use leases"},
			{"kv", rpc.VerbTransfer, &rpc.TransferArgs{To: "n2"}, "may not change members"},
			{"kv", rpc.VerbFormat, &rpc.FormatArgs{}, "may not administrate"},
			{"kv", rpc.VerbAccess, &rpc.AccessArgs{}, "may not administrate"},
			{"kv", rpc.VerbLogGet, &rpc.LogGetArgs{Index: 1}, "may not administrate"},
			{"log", rpc.VerbAppend, &rpc.AppendArgs{}, "may not write in the group log"},
		} {
			c.denied(alice, x.group, x.verb, x.args, x.says)
		}

		admin := c.as(leads, "root")
		call[rpc.ChangeAccessResult](c, admin, "kv", rpc.VerbChangeAccess, toAccess(access.RemoveUser("alice")))
		c.denied(alice, "kv", rpc.VerbPut, &rpc.PutArgs{Key: []byte("orders/1")}, "the token is not known here")
		c.denied(near, "kv", rpc.VerbGet, &rpc.GetArgs{Key: []byte("orders/1"), AnyReplica: true}, "the token is not known here")
		result := call[rpc.AccessResult](c, admin, "kv", rpc.VerbAccess, &rpc.AccessArgs{})
		require.Equal(t, uint64(2), result.Version)
		require.Len(t, result.Records, 3)
	})
}

// TestRightsEndStreams: a watch and a followed log end soon after the right to them is gone.
func TestRightsEndStreams(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.nodes[0]
		reader := access.Role{Name: "reader", Rules: []access.Rule{{Rights: access.Read}}}
		call[rpc.ChangeAccessResult](c, n, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}), tokenOf("root"),
				access.SetRole(reader), access.SetUser(access.User{Name: "alice", Roles: []string{"reader"}}), tokenOf("alice")))
		alice := c.as(n, "alice")
		watch, err := alice.conn.Stream(c.context(), "kv", rpc.VerbWatch, &rpc.WatchArgs{Revision: 1})
		require.NoError(t, err)
		follow, err := alice.conn.Stream(c.context(), "log", rpc.VerbLogFollow, &rpc.LogFollowArgs{From: 1})
		require.NoError(t, err)
		call[rpc.ChangeAccessResult](c, c.as(n, "root"), "kv", rpc.VerbChangeAccess,
			toAccess(access.SetUser(access.User{Name: "alice"})))
		for {
			if err = watch.Next(c.context(), &rpc.WatchPart{}); err != nil {
				break
			}
		}
		require.ErrorContains(t, err, "the user alice may not read the keys")
		for {
			if err = follow.Next(c.context(), &rpc.LogPart{}); err != nil {
				break
			}
		}
		require.ErrorContains(t, err, "the user alice may not read in the group log")
	})
}

// TestRates: requests over the rate of a quota are refused until time has passed.
func TestRates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.nodes[0]
		call[rpc.ChangeAccessResult](c, n, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetQuota(access.Quota{Prefix: []byte("a"), Rate: 1})))
		put := func(key string) error {
			return n.conn.Call(c.context(), "kv", rpc.VerbPut, &rpc.PutArgs{Key: []byte(key)}, &rpc.PutResult{})
		}
		refused := false
		for range 1000 {
			if err := put("ab"); err != nil {
				require.ErrorContains(t, err, `the quota of "a" allows 1 requests a second`)
				refused = true
				break
			}
		}
		require.True(t, refused)
		require.NoError(t, put("b"))
		require.Eventually(t, func() bool { return put("ab") == nil }, patience, 50*time.Millisecond)
	})
}

// TestACertificateOfARemovedUser opens no page of the admin port that is for known users.
func TestACertificateOfARemovedUser(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		group := c.nodes[0].node.Group("kv")
		store, err := kv.Attach(group)
		require.NoError(t, err)
		s, err := server.New(server.Options{Node: c.nodes[0].node,
			Groups: []server.Group{{ID: 1, Name: "kv", Group: group, Store: store}}, Logger: silent,
			AdminAccess: server.AdminAccess{Metrics: server.AccessIdentity}, TLS: newAuthority(t).node("n1")})
		require.NoError(t, err)
		defer s.Close()
		get := func() int {
			r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
			r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: "alice"}}}}}
			w := httptest.NewRecorder()
			s.Admin().ServeHTTP(w, r)
			return w.Code
		}
		require.Equal(t, http.StatusOK, get(), "there are no users yet")
		_, err = store.ChangeAccess(c.context(), 0,
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}}))
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, get())
		_, err = store.ChangeAccess(c.context(), 0, access.RemoveUser("alice"))
		require.NoError(t, err)
		require.Equal(t, http.StatusUnauthorized, get())
		require.NoError(t, c.nodes[0].node.Close())
		require.Equal(t, http.StatusUnauthorized, get(), "the store has stopped")
	})
}

// addUsers makes the administrator root, and alice with some rules. Their names are their tokens.
func (c *testCluster) addUsers(n *testNode, rules ...string) (root, alice *testNode) {
	c.t.Helper()
	role := access.Role{Name: "some"}
	for _, text := range rules {
		rule, err := access.ParseRule(text)
		require.NoError(c.t, err)
		role.Rules = append(role.Rules, rule)
	}
	call[rpc.ChangeAccessResult](c, n, "kv", rpc.VerbChangeAccess, toAccess(access.SetRole(role),
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}), tokenOf("root"),
		access.SetUser(access.User{Name: "alice", Roles: []string{role.Name}}), tokenOf("alice")))
	return c.as(n, "root"), c.as(n, "alice")
}

// TestAReaderOfSomeKeysLearnsTheRevision by an empty range, as clients do before they watch.
func TestAReaderOfSomeKeysLearnsTheRevision(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0], "read kv:a/*")
		call[rpc.PutResult](c, root, "kv", rpc.VerbPut, &rpc.PutArgs{Key: []byte{1}})
		got := call[rpc.RangeResult](c, alice, "kv", rpc.VerbRange,
			&rpc.RangeArgs{RangeOptions: model.RangeOptions{From: []byte{1}, To: []byte{0}}})
		require.EqualValues(t, 1, got.Revision)
		require.Empty(t, got.Items)
	})
}

// TestWhoIsDeniedUsesUpNoRate, and learns nothing of the quota.
func TestWhoIsDeniedUsesUpNoRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0])
		call[rpc.ChangeAccessResult](c, root, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetQuota(access.Quota{Prefix: []byte("a"), Rate: 1})))
		put := &rpc.PutArgs{Key: []byte("a")}
		c.denied(alice, "kv", rpc.VerbPut, put, "may not write")
		call[rpc.PutResult](c, root, "kv", rpc.VerbPut, put)
		c.denied(alice, "kv", rpc.VerbPut, put, "may not write")
	})
}

// TestTheLogSaysWhoChangedWhat, by any protocol, and even if the change removes its maker.
func TestTheLogSaysWhoChangedWhat(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.addUsers(c.nodes[0])
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		require.NoError(t, err)
		defer log.Close()
		n, s := c.again(c.nodes[0], func(o *server.Options) { o.Logger = slog.New(slog.NewTextHandler(log, nil)) })
		for _, user := range []string{"root", "alice", "nobody"} {
			r := service.Request{Op: service.OpCompact, Group: "kv", Forward: true}
			r.Who = rpc.Credentials{Name: user}
			uncertain := func(context.Context, service.Group) (any, error) { return nil, kv.ErrUncertain }
			_, err := service.Do(c.context(), s.Internal().Service, &r, uncertain)
			require.Error(t, err)
		}
		call[rpc.ChangeAccessResult](c, c.as(n, "root"), "kv", rpc.VerbChangeAccess,
			toAccess(access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}}), access.RemoveUser("root")))
		require.NoError(t, s.Close())
		text, err := os.ReadFile(log.Name())
		require.NoError(t, err)
		for _, line := range []string{`user=root .*verb=compact .*outcome=unknown`, `WARN .*alice may not`, `WARN .*no user ..nobody`,
			`user=root .*alice..: roles \[admin\]; remove user ..root.* outcome=done`} {
			require.Regexp(t, line, string(text))
		}
	})
}

func TestWhoIsOverItsRateLeavesTheRestToOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.nodes[0]
		call[rpc.ChangeAccessResult](c, n, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetQuota(access.Quota{Rate: 3}), access.SetQuota(access.Quota{Prefix: []byte("a"), Rate: 1})))
		for range 10 {
			_ = n.conn.Call(c.context(), "kv", rpc.VerbGet, &rpc.GetArgs{Key: []byte("a")}, &rpc.GetResult{}) // most are refused
		}
		call[rpc.GetResult](c, n, "kv", rpc.VerbGet, &rpc.GetArgs{Key: []byte("b")})
	})
}

// TestASessionShowsNoKeysOfOthers: not even to a user that repeats the sequence number of another
// user's write.
func TestASessionShowsNoKeysOfOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0], "read,write kv:a*")
		require.NoError(t, c.Store(0).GrantID(c.context(), 7, time.Hour)) // Alice could not use root's lease at all.
		sequence := uint64(0)
		next := func() context.Context {
			sequence++
			return session.With(c.context(), session.Write{ID: 7, Sequence: sequence, Acknowledged: 1})
		}
		for name, write := range map[string]func(context.Context, *testNode, []byte) error{
			"swap": func(ctx context.Context, n *testNode, key []byte) error {
				return n.conn.Call(ctx, "kv", rpc.VerbSwap, &rpc.SwapArgs{Key: key}, &rpc.SwapResult{})
			},
			"get": func(ctx context.Context, n *testNode, key []byte) error {
				return n.conn.Call(ctx, "kv", rpc.VerbTxn,
					&rpc.TxnArgs{Txn: model.Do(model.Put(key, nil), model.Get(key))}, &rpc.TxnResult{})
			},
			"nested range": func(ctx context.Context, n *testNode, key []byte) error {
				inner := model.Do(model.Put(key, nil), model.Op{Kind: model.OpRange, Range: model.RangeOptions{Prefix: key}})
				return n.conn.Call(ctx, "kv", rpc.VerbTxn,
					&rpc.TxnArgs{Txn: model.Do(model.Op{Kind: model.OpTxn, Txn: &inner})}, &rpc.TxnResult{})
			},
		} {
			own, secret := []byte("a"), []byte("secret")
			call[rpc.TxnResult](c, root, "kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: model.Do(model.Put(own, nil), model.Put(secret, nil))})
			ctx := next()
			require.NoError(t, write(ctx, root, secret), name)
			require.ErrorContains(t, write(ctx, alice, own), "may not read the result", name)
			ctx = next()
			require.NoError(t, write(ctx, alice, own), name)
			require.NoError(t, write(ctx, alice, own), "%s, repeated", name)
		}
	})
}

// A session that the embedding program has granted has no owner, so any user can repeat its numbers.
func TestASessionShowsNoSumsOrOffsetsOfOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		require.NoError(t, c.Store(0).GrantID(c.context(), 7, time.Hour))
		root, alice := c.addUsers(c.nodes[0], "read,write kv:a*")
		sequence := uint64(0)
		for _, op := range []func(name string) model.Op{
			func(name string) model.Op { return model.Add([]byte(name), 1) },
			func(name string) model.Op { return model.Append(name, nil) },
			func(name string) model.Op { return model.Nested(model.Do(model.DeleteStream(name))) },
		} {
			write := func(n *testNode, name string) (result rpc.TxnResult, err error) {
				ctx := session.With(c.context(), session.Write{ID: 7, Sequence: sequence, Acknowledged: 1})
				err = n.conn.Call(ctx, "kv", rpc.VerbTxn, doing(op(name)), &result)
				return result, err
			}
			sequence++
			_, err := write(root, "secret")
			require.NoError(t, err)
			_, err = write(alice, "a")
			require.ErrorContains(t, err, "used for another one before")

			sequence++
			first, err := write(alice, "a")
			require.NoError(t, err)
			repeated, err := write(alice, "a")
			require.NoError(t, err)
			require.Equal(t, first, repeated)
		}
	})
}

// leaveStore removes a follower from the store, and waits until it has noticed. It keeps its log.
func (c *testCluster) leaveStore(leads, n *testNode) {
	c.t.Helper()
	call[rpc.Empty](c, leads, "kv", rpc.VerbChange,
		&rpc.ChangeArgs{Changes: []rpc.MemberChange{{Kind: uint8(raft.RemoveMember), ID: string(n.id)}}})
	require.Eventually(c.t, func() bool { return n.node.Group("kv").Role().Leader == "" }, patience, time.Millisecond)
	c.leader("log")
}

// TestANodeThatMissesChangesOfRightsSendsUsersAway, also from a log that it still gets.
func TestANodeThatMissesChangesOfRightsSendsUsersAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, follows := c.leader("kv")
		root, _ := c.addUsers(leads, "read *")
		alice := c.as(follows, "alice")
		call[rpc.GetResult](c, alice, "kv", rpc.VerbGet, &rpc.GetArgs{Key: []byte("k"), AnyReplica: true})
		follow, err := alice.conn.Stream(c.context(), "log", rpc.VerbLogFollow, &rpc.LogFollowArgs{From: 1})
		require.NoError(t, err)
		require.NoError(t, follow.Next(c.context(), &rpc.LogPart{}))
		c.leaveStore(root, follows)

		ctx, cancel := context.WithTimeout(c.context(), 200*time.Millisecond)
		defer cancel()
		require.Error(t, alice.conn.Call(ctx, "log", rpc.VerbLogGet, &rpc.LogGetArgs{Index: 1}, &rpc.Record{}))
		for ctx := c.context(); err == nil; {
			err = follow.Next(ctx, &rpc.LogPart{})
		}
		answer := new(rpc.Error)
		require.ErrorAs(t, err, &answer)
		require.Equal(t, rpc.CodeUnavailable, answer.Code)
		call[rpc.NodeStatus](c, alice, "", rpc.VerbStatus, &rpc.Empty{})
	})
}

// TestANodeOutsideTheStoreServesItsLogs in an open cluster, also after a restart.
func TestANodeOutsideTheStoreServesItsLogs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, follows := c.leader("kv")
		c.leaveStore(leads, follows)
		require.Eventually(t, func() bool {
			log := follows.node.Group("log")
			return log.Applied() > 0 && log.Role().Leader != ""
		}, patience, time.Millisecond)
		n, _ := c.again(follows, func(*server.Options) {})
		call[rpc.Record](c, n, "log", rpc.VerbLogGet, &rpc.LogGetArgs{Index: 1})
	})
}
