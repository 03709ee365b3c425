package importer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// serviceOf returns the service that checks the clients of an embedded store, or nil.
func serviceOf(store Store) *service.Service {
	s, ok := store.(interface{ Host() *kv.Host })
	if !ok || s.Host() == nil || server.Of(s.Host()) == nil {
		return nil
	}
	return server.Of(s.Host()).Internal().Service
}

// checkHoldsUsers refuses a store in which users would have no effect. It must precede the temporary login, which
// the users of another store would deny.
func checkHoldsUsers(ctx context.Context, store Store, own *accessStore) error {
	if svc := serviceOf(store); svc != nil && svc.Users().Name != own.name {
		return &kv.InvalidError{Field: rpc.FieldGroup,
			Problem: fmt.Sprintf("expected %s, which has the users of all groups, found %s", svc.Users().Name, own.name)}
	}
	// A port checks the store before the version, and no state has this version.
	_, err := own.change(ctx, math.MaxInt64, access.RemoveToken(access.TokenHash{}))
	if invalid, ok := errors.AsType[*kv.InvalidError](err); ok && invalid.Field == rpc.FieldGroup {
		return err
	}
	return nil
}

// checkNotOpenUnnoticed refuses to make an open copy of protected keys for a caller that has not asked for one, and
// would not receive the warning.
func (w *writer) checkNotOpenUnnoticed(ctx context.Context, a accounts) error {
	if !a.enabled || w.opts.SkipUsers || w.opts.Users != nil || w.opts.Warn != nil || isProtected(ctx, w.store) {
		return nil
	}
	return &kv.InvalidError{Field: "Options.Users", Problem: "etcd requires authentication, but the copy would be open " +
		"to every client; set Users to receive root's token, or SkipUsers to accept that"}
}

// isProtected reports whether the store's cluster is known to require authentication.
func isProtected(ctx context.Context, store Store) bool {
	if svc := serviceOf(store); svc != nil {
		return svc.HadUsers()
	}
	if remote, ok := store.(interface {
		Status(context.Context) ([]client.NodeStatus, error)
	}); ok {
		nodes, _ := remote.Status(ctx) // One answer is enough.
		if slices.ContainsFunc(nodes, func(n client.NodeStatus) bool { return n.Report.Auth }) {
			return true
		}
	}
	own, err := accessOf(store)
	if err != nil {
		return false
	}
	state, err := own.read(ctx)
	return errors.Is(err, client.ErrDenied) || (err == nil && state.AuthEnabled())
}
