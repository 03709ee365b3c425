package etcd

import (
	"context"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/etcd/internal/roles"
)

// UserAdd creates a user. Without Options.ExplicitAuth the first one enables authentication, so it
// has to be root, and gets the role root.
func (a *auth) UserAdd(ctx context.Context, r *pb.AuthUserAddRequest) (*pb.AuthUserAddResponse, error) {
	setPassword := a.hashOnce(ctx, r.Name, r.Password)
	err := a.change(ctx, func(state *access.State) ([]access.Change, error) {
		user, noPassword := access.User{Name: r.Name}, r.Options.GetNoPassword()
		var changes []access.Change
		switch {
		case r.Name == "":
			return nil, rpctypes.ErrGRPCUserEmpty
		case state.User(r.Name) != nil:
			return nil, rpctypes.ErrGRPCUserAlreadyExist
		case state.HasUsers():
		case a.opts.ExplicitAuth:
			changes = append(changes, access.DisableAuth())
		case r.Name != root || (noPassword && a.senderOf(ctx).Name != root):
			return nil, status.Error(codes.FailedPrecondition,
				"etcdserver: the first user enables authentication: add root first, with a password or with its certificate")
		default:
			user.Roles = []string{access.AdminRole}
		}
		changes = append(changes, access.SetUser(user))
		if noPassword {
			return changes, nil
		}
		password, err := setPassword()
		return append(changes, password), err
	})
	return &pb.AuthUserAddResponse{Header: a.header()}, err
}

// hashOnce returns a function that hashes a new password when it is first called: after the caller's
// rights are checked, and not again if the change is repeated.
func (a *auth) hashOnce(ctx context.Context, user, password string) func() (access.Change, error) {
	return sync.OnceValues(func() (access.Change, error) {
		record, err := a.svc.HashPassword(ctx, user, password)
		return access.SetToken(record), err
	})
}

// changeUser is change for a user that exists. plan gets a copy of it.
func (a *auth) changeUser(
	ctx context.Context, name string, plan func(*access.State, access.User) ([]access.Change, error),
) error {
	return a.change(ctx, func(state *access.State) ([]access.Change, error) {
		user := state.User(name)
		if user == nil {
			return nil, rpctypes.ErrGRPCUserNotFound
		}
		return plan(state, access.User{Name: name, Roles: slices.Clone(user.Roles)})
	})
}

// UserChangePassword replaces a user's password, which ends its logins.
func (a *auth) UserChangePassword(
	ctx context.Context, r *pb.AuthUserChangePasswordRequest,
) (*pb.AuthUserChangePasswordResponse, error) {
	setPassword := a.hashOnce(ctx, r.Name, r.Password)
	err := a.changeUser(ctx, r.Name, func(state *access.State, _ access.User) ([]access.Change, error) {
		password, err := setPassword()
		return append(removePasswords(state.User(r.Name)), password), err
	})
	return &pb.AuthUserChangePasswordResponse{Header: a.header()}, err
}

// removePasswords returns the removals of a user's passwords. If none is marked as one, any token that never
// expires may be a password of an older release, which must not stay valid.
func removePasswords(user *access.Subject) (changes []access.Change) {
	marked := slices.ContainsFunc(user.Tokens, access.Token.IsPassword)
	for _, t := range user.Tokens {
		if t.IsPassword() || (!marked && t.Expires.IsZero()) {
			changes = append(changes, access.RemoveToken(t.Hash))
		}
	}
	return changes
}

// UserDelete removes a user, but neither root nor the last one while authentication is enabled.
func (a *auth) UserDelete(ctx context.Context, r *pb.AuthUserDeleteRequest) (*pb.AuthUserDeleteResponse, error) {
	err := a.changeUser(ctx, r.Name, func(state *access.State, _ access.User) ([]access.Change, error) {
		if state.AuthEnabled() && (r.Name == root || len(state.Users()) == 1) {
			return nil, rpctypes.ErrGRPCInvalidAuthMgmt
		}
		return []access.Change{access.RemoveUser(r.Name)}, nil
	})
	return &pb.AuthUserDeleteResponse{Header: a.header()}, err
}

// UserGrantRole grants a role to a user.
func (a *auth) UserGrantRole(
	ctx context.Context, r *pb.AuthUserGrantRoleRequest,
) (*pb.AuthUserGrantRoleResponse, error) {
	if r.User == root && r.Role == root { // Scripts call this before they log in, and root already has the role.
		if state, err := a.newest(ctx); err == nil && state.User(root) != nil &&
			slices.Contains(state.User(root).Roles, access.AdminRole) {
			return &pb.AuthUserGrantRoleResponse{Header: a.header()}, nil
		}
	}
	err := a.changeUser(ctx, r.User, func(state *access.State, user access.User) ([]access.Change, error) {
		role, found := state.Role(roles.OtherName(r.Role))
		if !found {
			return nil, rpctypes.ErrGRPCRoleNotFound
		}
		user = withoutRole(user, role.Name)
		user.Roles = append(user.Roles, role.Name)
		return []access.Change{access.SetUser(user)}, nil
	})
	return &pb.AuthUserGrantRoleResponse{Header: a.header()}, err
}

// UserRevokeRole revokes a role from a user.
func (a *auth) UserRevokeRole(
	ctx context.Context, r *pb.AuthUserRevokeRoleRequest,
) (*pb.AuthUserRevokeRoleResponse, error) {
	err := a.changeUser(ctx, r.Name, func(state *access.State, user access.User) ([]access.Change, error) {
		switch {
		case r.Name == root && r.Role == root && state.AuthEnabled():
			return nil, rpctypes.ErrGRPCInvalidAuthMgmt
		case !slices.Contains(user.Roles, roles.OtherName(r.Role)):
			return nil, rpctypes.ErrGRPCRoleNotGranted
		}
		return []access.Change{access.SetUser(withoutRole(user, roles.OtherName(r.Role)))}, nil
	})
	return &pb.AuthUserRevokeRoleResponse{Header: a.header()}, err
}

func withoutRole(user access.User, role string) access.User {
	user.Roles = slices.DeleteFunc(slices.Clone(user.Roles), func(name string) bool { return name == role })
	return user
}

// UserGet returns the roles of a user.
func (a *auth) UserGet(ctx context.Context, r *pb.AuthUserGetRequest) (*pb.AuthUserGetResponse, error) {
	state, err := a.inspect(ctx)
	if err != nil {
		return nil, err
	}
	user := state.User(r.Name)
	if user == nil {
		return nil, rpctypes.ErrGRPCUserNotFound
	}
	response := &pb.AuthUserGetResponse{Header: a.header()}
	for _, role := range user.Roles {
		response.Roles = append(response.Roles, roles.OtherName(role))
	}
	slices.Sort(response.Roles)
	return response, nil
}

// UserList returns the names of all users.
func (a *auth) UserList(ctx context.Context, _ *pb.AuthUserListRequest) (*pb.AuthUserListResponse, error) {
	state, err := a.inspect(ctx)
	if err != nil {
		return nil, err
	}
	response := &pb.AuthUserListResponse{Header: a.header()}
	for _, user := range state.Users() {
		response.Users = append(response.Users, user.Name)
	}
	return response, nil
}
