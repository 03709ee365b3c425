package kv

import (
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// Reasons to refuse a request; see package kv/model.
var (
	ErrNotFound       = model.ErrNotFound
	ErrCompacted      = model.ErrCompacted
	ErrFutureRevision = model.ErrFutureRevision
	ErrTooLarge       = model.ErrTooLarge
	ErrDuplicateWrite = model.ErrDuplicateWrite
	ErrUnsupported    = model.ErrUnsupported
	ErrLeaseNotFound  = model.ErrLeaseNotFound
	ErrLeaseExists    = model.ErrLeaseExists
	ErrSessionEnded   = model.ErrSessionEnded
	ErrQuota          = model.ErrQuota
	ErrAccessChanged  = model.ErrAccessChanged
	ErrBadCounter     = model.ErrBadCounter
)

// Errors of replication; see package node.
var (
	ErrBusy        = node.ErrBusy
	ErrUncertain   = node.ErrUncertain
	ErrNotLeader   = node.ErrNotLeader
	ErrClosed      = node.ErrClosed
	ErrDiskFull    = node.ErrDiskFull
	ErrNotAdmitted = node.ErrNotAdmitted
	ErrStateLost   = node.ErrStateLost
	ErrNotReady    = node.ErrNotReady
	ErrNoMajority  = node.ErrNoMajority
)

// Errors with details; see packages kv/model and node.
type (
	InvalidError   = model.InvalidError
	RevisionError  = model.RevisionError
	NotLeaderError = node.NotLeaderError
	FailedError    = node.FailedError
)
