package rpc

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Code is the status of a response.
type Code uint8

// The codes. Every code except CodeOK and CodeUncertain means that nothing was done.
const (
	CodeOK Code = 0
	// CodeNotLeader: ask the leader; Error.Leader and Error.Address name it, if it is known.
	CodeNotLeader Code = 1
	// CodeBusy: a queue is full; try again later.
	CodeBusy Code = 2
	// CodeUncertain: the write may have been done or may yet be.
	CodeUncertain Code = 3
	// CodeCompacted: the log begins after the requested index, at Error.First and Error.Position.
	CodeCompacted Code = 4
	// CodeRevisionCompacted: the revision asked for (Error.Asked) is below the lowest readable one
	// (Error.Bound).
	CodeRevisionCompacted Code = 5
	// CodeFutureRevision: the revision asked for (Error.Asked) is above the newest one (Error.Bound).
	CodeFutureRevision Code = 6
	// CodeNotFound: there is no such key, entry or group; Error.Field says which of them.
	CodeNotFound Code = 7
	// CodeTooLarge: a part of the request exceeds its limit; see Error.Field and Error.Problem.
	CodeTooLarge Code = 8
	// CodeDiskFull: writes are refused until space is free.
	CodeDiskFull Code = 9
	// CodeCorrupt: the requested data is damaged on this node's disk; another node may have it.
	CodeCorrupt Code = 10
	// CodeClosed: the node or group is closing; another node may serve.
	CodeClosed Code = 11
	// CodeBadRequest: the request is invalid; see Error.Field and Error.Problem.
	CodeBadRequest Code = 12
	// CodeDuplicateWrite: a transaction would write one key twice.
	CodeDuplicateWrite Code = 13
	// CodeUnsupported: the request uses a feature that is not active, or a verb that this node does
	// not know.
	CodeUnsupported Code = 14
	// CodeTimeout: the client's timeout expired, or it canceled the request, before anything was done.
	CodeTimeout Code = 15
	// CodeUnavailable: this node can't serve at the moment; another one may.
	CodeUnavailable Code = 16
	// CodeFailed: any other failure; see Error.Message.
	CodeFailed Code = 17
	// CodeConfigurationPending: another membership change is in progress, or the leader's term has
	// just begun; try again later.
	CodeConfigurationPending Code = 18
	// CodeConfigurationChanged: the configuration has changed since the client read it.
	CodeConfigurationChanged Code = 19
	// CodeLeaseExists: a lease with the requested ID already exists.
	CodeLeaseExists Code = 20
	// CodeSessionEnded: the session of the write does not exist any more.
	CodeSessionEnded Code = 21
	// CodeDenied: the client lacks the right, or is not authenticated.
	CodeDenied Code = 22
	// CodeQuota: the write would go over a quota.
	CodeQuota Code = 23
	// CodeAccessChanged: the access state has changed since the client read it.
	CodeAccessChanged Code = 24
	// CodeBadCounter: an add found a value that is not an integer, or its sum overflows.
	CodeBadCounter Code = 25
	// CodeOffsetRemoved: retention has removed the offset asked for (Error.Asked) from a stream
	// (Error.Field), which now begins at Error.Bound.
	CodeOffsetRemoved Code = 26
	// CodeNoStream: the store has no stream of that name.
	CodeNoStream Code = 27
	// CodeStreamDeleted: the generation of the stream that was asked for has been deleted.
	CodeStreamDeleted Code = 28
	// CodeRestored: a restore has lost the revision or entry that the request refers to.
	CodeRestored Code = 29
)

// Values of Error.Field that distinguish the causes of CodeNotFound and CodeBadRequest.
const (
	FieldGroup     = "group"
	FieldIndex     = "index"
	FieldMembers   = "members"    // a membership change that can't be made
	FieldMajority  = "majority"   // one that would leave no reachable majority
	FieldGroupName = "group name" // a group to create exists, or one to drop does not
)

// The gRPC status codes that etcd uses, by their numbers in the gRPC protocol.
const (
	grpcInvalidArgument    = 3
	grpcNotFound           = 5
	grpcPermissionDenied   = 7
	grpcResourceExhausted  = 8
	grpcFailedPrecondition = 9
	grpcOutOfRange         = 11
	grpcUnavailable        = 14
)

// codes is the error table: what each code is called, which error Go programs see for it, and how
// the etcd port reports it. Package errcode finds the code for an error of a replica.
var codes = [...]struct {
	name string
	// cause is the error of package model that the code stands for, if any.
	cause error
	// grpc and etcd are the status code and the text that etcd's clients match on. Without a text
	// they get the error's own.
	grpc uint32
	etcd string
}{
	CodeOK:                   {"ok", nil, 0, ""},
	CodeNotLeader:            {"not leader", nil, grpcUnavailable, "no leader"},
	CodeBusy:                 {"busy", nil, grpcResourceExhausted, "too many requests"},
	CodeUncertain:            {"uncertain", nil, grpcUnavailable, "request timed out"},
	CodeCompacted:            {"compacted", nil, grpcUnavailable, ""},
	CodeRevisionCompacted:    {"revision compacted", model.ErrCompacted, grpcOutOfRange, etcdCompacted},
	CodeFutureRevision:       {"future revision", model.ErrFutureRevision, grpcOutOfRange, etcdFuture},
	CodeNotFound:             {"not found", model.ErrLeaseNotFound, grpcNotFound, "requested lease not found"},
	CodeTooLarge:             {"too large", model.ErrTooLarge, grpcInvalidArgument, "request is too large"},
	CodeDiskFull:             {"disk full", nil, grpcResourceExhausted, etcdNoSpace},
	CodeCorrupt:              {"corrupt", nil, grpcUnavailable, ""},
	CodeClosed:               {"closed", nil, grpcUnavailable, "server stopped"},
	CodeBadRequest:           {"bad request", nil, grpcInvalidArgument, ""},
	CodeDuplicateWrite:       {"duplicate write", model.ErrDuplicateWrite, grpcInvalidArgument, etcdDuplicate},
	CodeUnsupported:          {"unsupported", model.ErrUnsupported, grpcInvalidArgument, ""},
	CodeTimeout:              {"timeout", nil, grpcUnavailable, "request timed out"},
	CodeUnavailable:          {"unavailable", nil, grpcUnavailable, ""},
	CodeFailed:               {"failed", nil, grpcUnavailable, ""},
	CodeConfigurationPending: {"configuration pending", nil, grpcUnavailable, ""},
	CodeConfigurationChanged: {"configuration changed", nil, grpcUnavailable, ""},
	CodeLeaseExists:          {"lease exists", model.ErrLeaseExists, grpcFailedPrecondition, "lease already exists"},
	CodeSessionEnded:         {"session ended", model.ErrSessionEnded, grpcInvalidArgument, ""},
	CodeDenied:               {"denied", nil, grpcPermissionDenied, "permission denied"},
	CodeQuota:                {"over quota", model.ErrQuota, grpcResourceExhausted, etcdNoSpace},
	CodeAccessChanged:        {"access changed", model.ErrAccessChanged, grpcInvalidArgument, ""},
	CodeBadCounter:           {"bad counter", model.ErrBadCounter, grpcFailedPrecondition, ""},
	CodeOffsetRemoved:        {"offset removed", nil, grpcOutOfRange, ""},
	CodeNoStream:             {"no stream", model.ErrNoStream, grpcNotFound, ""},
	CodeStreamDeleted:        {"stream deleted", model.ErrStreamDeleted, grpcNotFound, ""},
	CodeRestored:             {"restored", model.ErrRestored, grpcOutOfRange, ""},
}

const (
	etcdCompacted = "mvcc: required revision has been compacted"
	etcdFuture    = "mvcc: required revision is a future revision"
	etcdNoSpace   = "mvcc: database space exceeded"
	etcdDuplicate = "duplicate key given in txn request"
)

// String returns the code's name in lower case.
func (c Code) String() string {
	if int(c) >= len(codes) {
		return fmt.Sprintf("code(%d)", uint8(c))
	}
	return codes[c].name
}

// Interrupted reports whether the code is one that a request gets when its context ends.
func (c Code) Interrupted() bool { return c == CodeTimeout || c == CodeUncertain }

// Cause returns the error of package model that the code stands for, or nil.
func (c Code) Cause() error {
	if int(c) >= len(codes) {
		return nil
	}
	return codes[c].cause
}

// Etcd returns the gRPC status code and the text with which etcd reports the code. The text is
// empty if etcd has none. REQUIRES: c < Codes.
func (c Code) Etcd() (status uint32, text string) { return codes[c].grpc, codes[c].etcd }
