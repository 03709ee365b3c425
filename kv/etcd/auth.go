package etcd

import (
	"context"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/etcd/internal/roles"
)

// auth implements the Auth service on the users and roles of package access. Whether authentication
// is enabled is part of the replicated state. Options.ExplicitAuth only selects which changes this
// port proposes.
type auth struct {
	pb.UnimplementedAuthServer
	*Server
}

// root is etcd's name for the first user, and for the role access.AdminRole.
const root = roles.Root

// usersRequest returns a request to the store with the users, which need not be the one that the
// port serves.
func (a *auth) usersRequest(ctx context.Context, op service.Op) service.Request {
	r := a.request(ctx, op)
	if users := a.svc.Users().Name; users != "" && users != r.Group {
		r.Group, r.Served = users, nil
	}
	return r
}

// newest returns the access state, including every change that any member has acknowledged. It does
// not check the caller's rights.
func (a *auth) newest(ctx context.Context) (*access.State, error) {
	request := a.usersRequest(ctx, service.OpLogin)
	request.Level = &kv.Linearizable
	return serve(ctx, a.Server, &request, func(_ context.Context, g service.Group) (*access.State, error) {
		return kvmachine.AccessOf(g.Replica), nil // not a copy, as callers need not be authenticated
	})
}

// userOf returns the name of the user that the credentials identify, or "" if there is none.
func userOf(state *access.State, who rpc.Credentials) string {
	if user, _ := rights.Identify(state, who, time.Now()); user != nil {
		return user.Name
	}
	return ""
}

// AuthStatus reports whether authentication is enabled.
func (a *auth) AuthStatus(ctx context.Context, _ *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	state, err := a.newest(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.AuthStatusResponse{Header: a.header(), Enabled: state.AuthEnabled(), AuthRevision: state.Version}, nil
}

// Authenticate returns the token that a client sends with each request.
func (a *auth) Authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	request, wrong := a.usersRequest(ctx, service.OpLogin), false
	request.Level = &kv.Linearizable
	token, err := serve(ctx, a.Server, &request, func(ctx context.Context, g service.Group) (string, error) {
		if !kvmachine.AccessOf(g.Replica).AuthEnabled() {
			return "", rpctypes.ErrGRPCAuthNotEnabled
		}
		token, err := a.svc.Login(ctx, &request, g, r.Name, r.Password)
		wrong = errcode.Of(err) == rpc.CodeDenied
		return token, err
	})
	if wrong {
		err = rpctypes.ErrGRPCAuthFailed
	}
	return &pb.AuthenticateResponse{Header: a.header(), Token: token}, err
}

// AuthEnable enables authentication, unless the first user has done so.
func (a *auth) AuthEnable(ctx context.Context, _ *pb.AuthEnableRequest) (*pb.AuthEnableResponse, error) {
	state, err := a.newest(ctx)
	switch {
	case err != nil || state.AuthEnabled(): // Scripts call this before they log in.
	case !state.HasUsers():
		err = rpctypes.ErrGRPCRootUserNotExist
	default:
		err = a.change(ctx, func(state *access.State) ([]access.Change, error) {
			if state.AuthEnabled() {
				return nil, nil
			}
			return []access.Change{access.EnableAuth()}, checkRoot(state.User(root), a.senderOf(ctx).Name)
		})
	}
	return &pb.AuthEnableResponse{Header: a.header()}, err
}

// checkRoot refuses to enable authentication unless root is an administrator who can log in.
// certified is the name in the caller's certificate.
func checkRoot(user *access.Subject, certified string) error {
	valid := func(t access.Token) bool { return !kvop.Expired(t, time.Now()) }
	switch {
	case user == nil:
		return rpctypes.ErrGRPCRootUserNotExist
	case !slices.Contains(user.Roles, access.AdminRole):
		return rpctypes.ErrGRPCRootRoleNotExist
	case certified != root && !slices.ContainsFunc(user.Tokens, valid):
		return status.Error(codes.FailedPrecondition,
			"etcdserver: root could not log in: set its password first, or connect with its certificate")
	}
	return nil
}

// AuthDisable disables authentication on all ports, and keeps the users.
func (a *auth) AuthDisable(ctx context.Context, _ *pb.AuthDisableRequest) (*pb.AuthDisableResponse, error) {
	state, err := a.inspect(ctx)
	switch {
	case err != nil || !state.AuthEnabled():
	case !a.opts.ExplicitAuth:
		err = status.Error(codes.FailedPrecondition, "etcdserver: authentication is enabled while there are users; "+
			"ledgerkv user remove --open removes them, and a node with etcd_explicit_auth accepts this request")
	default:
		err = a.change(ctx, func(*access.State) ([]access.Change, error) {
			return []access.Change{access.DisableAuth()}, nil
		})
		if err == nil {
			a.opts.Logger.Warn("authentication was disabled on all ports", "client", identityOf(ctx).address)
		}
	}
	return &pb.AuthDisableResponse{Header: a.header()}, err
}

// inspect returns the access state to an administrator.
func (a *auth) inspect(ctx context.Context) (*access.State, error) {
	request := a.usersRequest(ctx, service.OpAccess)
	return serve(ctx, a.Server, &request, func(ctx context.Context, g service.Group) (*access.State, error) {
		return g.Store.Access(ctx)
	})
}

// change applies the changes that plan returns for the newest state. It calls plan again if another
// client has changed the state meanwhile.
func (a *auth) change(ctx context.Context, plan func(*access.State) ([]access.Change, error)) error {
	if a.opts.Server == nil { // the first user would lock out all clients
		return status.Error(codes.Unimplemented, "etcdserver: users need Options.Server of package kv/etcd")
	}
	if a.svc.Users().Name == "" { // no request would be checked against the users
		return status.Error(codes.Unimplemented, "etcdserver: users need a store in Options.Users of package kv/server")
	}
	for {
		request, overtaken := a.usersRequest(ctx, service.OpChangeAccess), false
		_, err := serve(ctx, a.Server, &request, func(ctx context.Context, g service.Group) (uint64, error) {
			state, err := g.Store.Access(ctx)
			if err != nil {
				return 0, err
			}
			changes, err := plan(state)
			if err != nil || len(changes) == 0 {
				return 0, err
			}
			version, err := request.ChangeAccess(ctx, g, state.Version, changes)
			overtaken = errors.Is(err, kv.ErrAccessChanged) && !errors.Is(err, kv.ErrUncertain)
			return version, err
		})
		if !overtaken {
			return err
		}
	}
}
