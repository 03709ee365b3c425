package integration_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/behind"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// requestOfAlice returns a request about the key k, in the store with the users.
func requestOfAlice(op service.Op) service.Request {
	caller := service.Caller{Who: rpc.Credentials{Name: "alice"}}
	r := service.Request{Caller: caller, Op: op, Group: "kv", Key: []byte("k"), From: []byte("k")}
	r.Users = true
	return r
}

// withStuckFollower calls test with a cluster whose first node follows, and a function that makes
// that node's state machine hang.
func withStuckFollower(t *testing.T, test func(t *testing.T, stuck, leader *kv.Store, hang func())) {
	for _, f := range behind.Faults {
		if f.Name == "stuck machine" {
			f.Run(t, func(t *testing.T, c *behind.Cluster, f behind.Fault) {
				test(t, c.Store(0), c.Store(1), func() { f.Begin(c) })
			})
			return
		}
	}
	t.Fatal("the fault is gone")
}

func TestAStalledReplicaDoesNotHonorARevokedRight(t *testing.T) {
	withStuckFollower(t, func(t *testing.T, stuck, leader *kv.Store, hang func()) {
		ctx, g := t.Context(), service.Group{Name: "kv", Replica: bridge.Group(stuck.Group()), Store: stuck}
		m := monitor.New(monitor.Options{Groups: []monitor.Group{{Name: g.Name, Group: g.Replica}}})
		defer m.Close()
		s := service.New(service.Options{Lookup: func(string) service.Group { return g }, Users: g.Name,
			LeaderWait: time.Second, Monitor: m, Logger: slog.New(slog.DiscardHandler)})
		readLocally := func() error {
			r := requestOfAlice(service.OpGet)
			r.Level = &kv.Local
			_, err := service.Do(ctx, s, &r, func(context.Context, service.Group) (any, error) { return nil, nil })
			return err
		}
		root := access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})
		_, err := leader.ChangeAccess(ctx, 0, root, access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}}))
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.NoError(t, readLocally())

		hang()
		_, err = leader.ChangeAccess(ctx, 0, access.RemoveUser("alice"))
		require.NoError(t, err)
		time.Sleep(4 * time.Second)
		require.Equal(t, rpc.CodeUnavailable, errcode.Of(readLocally()))
	})
}

func TestWritesThroughAStuckFollowerEnd(t *testing.T) {
	withStuckFollower(t, func(t *testing.T, stuck, leader *kv.Store, hang func()) {
		hang()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := stuck.Put(ctx, []byte("forwarded"), nil)
		require.ErrorIs(t, err, kv.ErrUncertain)
		require.ErrorIs(t, err, kv.ErrBehind)

		_, err = stuck.Put(ctx, []byte("refused"), nil)
		require.ErrorIs(t, err, kv.ErrBehind)
		require.NotErrorIs(t, err, kv.ErrUncertain)
		_, err = leader.Get(ctx, []byte("refused"))
		require.ErrorIs(t, err, kv.ErrNotFound)
	})
}

func TestAWriteWhoseRightsKeepChangingEnds(t *testing.T) {
	withStuckFollower(t, func(t *testing.T, _, leader *kv.Store, _ func()) {
		g := service.Group{Name: "kv", Replica: bridge.Group(leader.Group()), Store: leader}
		m := monitor.New(monitor.Options{Groups: []monitor.Group{{Name: g.Name, Group: g.Replica}}})
		defer m.Close()
		s := service.New(service.Options{Lookup: func(string) service.Group { return g }, Users: g.Name,
			LeaderWait: time.Second, Monitor: m, Logger: slog.New(slog.DiscardHandler)})
		admin := access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}})
		_, err := leader.ChangeAccess(t.Context(), 0, admin)
		require.NoError(t, err)
		put := func(timeout time.Duration) (attempts int, err error) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			r := requestOfAlice(service.OpPut)
			r.Forward = true
			_, err = service.Do(ctx, s, &r, func(context.Context, service.Group) (any, error) {
				attempts++
				require.Less(t, attempts, 100)
				return nil, kv.ErrAccessChanged
			})
			return attempts, err
		}
		attempts, err := put(50 * time.Millisecond)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Less(t, attempts, 10)
		attempts, err = put(time.Hour)
		require.Equal(t, rpc.CodeBusy, errcode.Of(err))
		require.Equal(t, 51, attempts)
	})
}
