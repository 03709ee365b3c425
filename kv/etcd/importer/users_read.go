package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// accounts are the users and roles of an etcd, as far as it reveals them.
type accounts struct {
	// enabled is set if etcd requires authentication.
	enabled bool
	// hidden is why the users and roles could not be listed, or nil.
	hidden error
	users  []*authpb.User
	roles  []*authpb.Role
	// user and password are those with which the import has logged in.
	user, password string
	// preliminary is set if these accounts only protect the store until the others follow. rootAdded is set for
	// those others, if the store's root is a preliminary one.
	preliminary, rootAdded bool
}

// onlyRoot returns the accounts that protect a store while etcd's may still change. The plan adds root to them.
func (a accounts) onlyRoot() accounts {
	return accounts{enabled: a.enabled, user: a.user, password: a.password, preliminary: true}
}

// snapshotAccounts reads the buckets auth, authUsers and authRoles.
func snapshotAccounts(tx *bbolt.Tx) (a accounts, err error) {
	if b := tx.Bucket([]byte("auth")); b != nil {
		a.enabled = string(b.Get([]byte("authEnabled"))) == "\x01"
	}
	if a.users, err = decodeBucket[authpb.User](tx, "authUsers"); err == nil {
		a.roles, err = decodeBucket[authpb.Role](tx, "authRoles")
	}
	return a, err
}

func decodeBucket[T any, P interface {
	*T
	proto.Message
}](tx *bbolt.Tx, name string) (all []*T, err error) {
	b := tx.Bucket([]byte(name))
	if b == nil {
		return nil, nil
	}
	err = b.ForEach(func(key, value []byte) error {
		if all = append(all, new(T)); proto.Unmarshal(value, P(all[len(all)-1])) != nil {
			return fmt.Errorf("%w: %.128q in the bucket %s can't be decoded", ErrDamaged, key, name)
		}
		return nil
	})
	return all, err
}

// accounts reads the users and roles. etcd lists them only for root. Any other user sees itself and
// its own roles.
func (e *Etcd) accounts(ctx context.Context) (a accounts, err error) {
	if a.enabled, err = e.authEnabled(ctx); err != nil {
		return a, err
	}
	if a.enabled { // Otherwise the password was not verified.
		a.user, a.password = e.opts.User, e.opts.Password
	}
	var users pb.AuthUserListResponse
	var roles pb.AuthRoleListResponse
	if err = e.call(ctx, pb.Auth_UserList_FullMethodName, &pb.AuthUserListRequest{}, &users); err == nil {
		err = e.call(ctx, pb.Auth_RoleList_FullMethodName, &pb.AuthRoleListRequest{}, &roles)
	}
	switch {
	case refused(err) && a.user != "":
		a.hidden, users.Users = err, []string{a.user}
	case refused(err):
		a.hidden = err
	case err != nil:
		return a, err
	}
	for _, name := range users.Users {
		var r pb.AuthUserGetResponse
		err := e.call(ctx, pb.Auth_UserGet_FullMethodName, &pb.AuthUserGetRequest{Name: name}, &r)
		if errors.Is(err, rpctypes.ErrGRPCUserNotFound) {
			continue // deleted meanwhile
		}
		if err != nil && (a.hidden == nil || !refused(err)) {
			return a, err
		}
		a.users = append(a.users, &authpb.User{Name: []byte(name), Roles: r.Roles})
		roles.Roles = append(roles.Roles, r.Roles...)
	}
	slices.Sort(roles.Roles)
	for _, name := range slices.Compact(roles.Roles) {
		var r pb.AuthRoleGetResponse
		switch err := e.call(ctx, pb.Auth_RoleGet_FullMethodName, &pb.AuthRoleGetRequest{Role: name}, &r); {
		case err == nil:
			a.roles = append(a.roles, &authpb.Role{Name: []byte(name), KeyPermission: r.Perm})
		case !errors.Is(err, rpctypes.ErrGRPCRoleNotFound) && (a.hidden == nil || !refused(err)):
			return a, err
		}
	}
	return a, nil
}

// refused reports whether etcd does not answer a request, or not for this user.
func refused(err error) bool {
	code := status.Code(err)
	return code == codes.PermissionDenied || code == codes.Unimplemented || errors.Is(err, rpctypes.ErrGRPCUserEmpty)
}

// authEnabled reports whether etcd requires authentication.
func (e *Etcd) authEnabled(ctx context.Context) (bool, error) {
	var r pb.AuthStatusResponse
	err := e.call(ctx, pb.Auth_AuthStatus_FullMethodName, &pb.AuthStatusRequest{}, &r)
	if status.Code(err) == codes.Unimplemented { // before etcd 3.5, only a login attempt shows it
		login := &pb.AuthenticateRequest{Name: e.opts.User, Password: e.opts.Password}
		err = e.call(ctx, pb.Auth_Authenticate_FullMethodName, login, &pb.AuthenticateResponse{})
		if errors.Is(err, rpctypes.ErrGRPCAuthNotEnabled) || status.Code(err) == codes.Unimplemented {
			return false, nil
		}
		r.Enabled = true
	}
	if refused(err) || errors.Is(err, rpctypes.ErrGRPCAuthFailed) {
		return true, nil
	}
	return r.Enabled, err
}
