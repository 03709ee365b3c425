package etcd

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/errcode"
	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/rights"
	"github.com/ledgerkv/ledgerkv/internal/service"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// auth is the service Auth, on the users and roles of package access. Authentication is enabled
// while there are users.
type auth struct {
	pb.UnimplementedAuthServer
	*Server
}

// root is etcd's name for the first user, and for the role access.AdminRole.
const root = "root"

// newest returns the access state with all changes that any member has answered, to any caller.
func (a *auth) newest(ctx context.Context) (*access.State, error) {
	request := a.request(ctx, service.OpLogin)
	request.Level = &kv.Linearizable
	return serve(ctx, a.Server, &request, func(context.Context, service.Group) (*access.State, error) {
		return kvmachine.AccessOf(a.group), nil // not a copy, as callers need not be authenticated
	})
}

// userOf gives the name of the user that somebody is; empty if it is none.
func userOf(state *access.State, who rpc.Credentials) string {
	if user, _ := rights.Identify(state, who, time.Now()); user != nil {
		return user.Name
	}
	return ""
}

// AuthStatus says whether there are users.
func (a *auth) AuthStatus(ctx context.Context, _ *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	state, err := a.newest(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.AuthStatusResponse{Header: a.header(), Enabled: state.AuthEnabled(), AuthRevision: state.Version}, nil
}

// Authenticate returns the token that a client sends with each request.
func (a *auth) Authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	request, wrong := a.request(ctx, service.OpLogin), false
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

// AuthEnable changes nothing: the first user has enabled it.
func (a *auth) AuthEnable(ctx context.Context, _ *pb.AuthEnableRequest) (*pb.AuthEnableResponse, error) {
	state, err := a.newest(ctx)
	if err == nil && !state.AuthEnabled() {
		err = rpctypes.ErrGRPCRootUserNotExist
	}
	return &pb.AuthEnableResponse{Header: a.header()}, err
}

// AuthDisable is refused while there are users: it would have to remove them, which etcd does not.
func (a *auth) AuthDisable(ctx context.Context, _ *pb.AuthDisableRequest) (*pb.AuthDisableResponse, error) {
	state, err := a.inspect(ctx)
	if err == nil && state.AuthEnabled() {
		err = status.Error(codes.FailedPrecondition, "etcdserver: authentication is enabled while there are users; ledgerkv user remove --open removes them")
	}
	return &pb.AuthDisableResponse{Header: a.header()}, err
}

// inspect returns the access state to an administrator.
func (a *auth) inspect(ctx context.Context) (*access.State, error) {
	request := a.request(ctx, service.OpAccess)
	return serve(ctx, a.Server, &request, func(ctx context.Context, g service.Group) (*access.State, error) {
		return g.Store.Access(ctx)
	})
}

// change makes the changes that plan gives for the newest state. It plans again if somebody
// else has changed the state meanwhile.
func (a *auth) change(ctx context.Context, plan func(*access.State) ([]access.Change, error)) error {
	if a.opts.Server == nil { // the first user would lock everybody out
		return status.Error(codes.Unimplemented, "etcdserver: users need Options.Server of package kv/etcd")
	}
	for {
		request, overtaken := a.request(ctx, service.OpChangeAccess), false
		_, err := serve(ctx, a.Server, &request, func(ctx context.Context, g service.Group) (uint64, error) {
			state, err := g.Store.Access(ctx)
			if err != nil {
				return 0, err
			}
			changes, err := plan(state)
			if err != nil {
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
