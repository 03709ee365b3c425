package errcode

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// class is a set of errors that share a code. field names the part of the request that is at fault.
type class struct {
	matches func(error) bool
	code    rpc.Code
	field   string
}

// classes are tried in order, because errors wrap their reasons: an uncertain error wraps why the
// call ended, and a failed replica may wrap a corruption.
var classes = func() []class {
	all := []class{
		{is(node.ErrUncertain), rpc.CodeUncertain, ""},
		{is(node.ErrBusy), rpc.CodeBusy, ""},
		{is(node.ErrDiskFull), rpc.CodeDiskFull, ""},
		// ErrNoSpace: a read can't open a file. It may succeed on another replica, or here a moment
		// later.
		{is(ledger.ErrNoSpace, statemachine.ErrNoSpace), rpc.CodeBusy, ""},
		{is(node.ErrNotAdmitted, node.ErrStateLost, node.ErrNotReady, node.ErrBehind), rpc.CodeUnavailable, ""},
		{is(node.ErrClosed), rpc.CodeClosed, ""},
		{is(node.ErrNoCatalog, node.ErrOtherCluster), rpc.CodeUnavailable, ""},
		{is(model.ErrGroupExists), rpc.CodeBadRequest, rpc.FieldGroupName},
		{is(model.ErrNoGroup), rpc.CodeNotFound, rpc.FieldGroupName},
		{is(raft.ErrConfigurationPending), rpc.CodeConfigurationPending, ""},
		{as[*node.NotLeaderError], rpc.CodeNotLeader, ""},
		{as[*node.FailedError], rpc.CodeUnavailable, ""},
		{as[*model.OffsetError], rpc.CodeOffsetRemoved, ""},
		{as[*model.CompactedError], rpc.CodeCompacted, ""},
		{as[*ledger.CompactedError], rpc.CodeCompacted, ""},
		{as[*ledger.CorruptionError], rpc.CodeCorrupt, ""},
		{is(node.ErrTooLarge), rpc.CodeTooLarge, "body"},
		{is(node.ErrNotCommitted), rpc.CodeNotFound, rpc.FieldIndex},
		{as[*raft.ConfigurationChangedError], rpc.CodeConfigurationChanged, ""},
		{as[*raft.ChangeError], rpc.CodeBadRequest, rpc.FieldMembers},
		{is(raft.ErrNoVoterLeft, node.ErrAlone), rpc.CodeBadRequest, rpc.FieldMembers},
		{is(node.ErrNoMajority), rpc.CodeBadRequest, rpc.FieldMajority},
		{as[*node.FormatRefusedError], rpc.CodeBadRequest, "format"},
		{is(raft.ErrNotVoter, raft.ErrTargetFull), rpc.CodeBadRequest, "to"},
	}
	for code := range rpc.Code(rpc.Codes) {
		if cause := code.Cause(); cause != nil {
			all = append(all, class{is(cause), code, ""})
		}
	}
	return append(all, class{as[*model.InvalidError], rpc.CodeBadRequest, ""},
		class{is(context.DeadlineExceeded, context.Canceled), rpc.CodeTimeout, ""})
}()

func is(targets ...error) func(error) bool {
	return func(err error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
}

func as[T error](err error) bool {
	_, ok := errors.AsType[T](err)
	return ok
}

func classOf(err error) class {
	for _, c := range classes {
		if c.matches(err) {
			return c
		}
	}
	return class{code: rpc.CodeFailed}
}

// Of returns the code of an error, rpc.CodeOK for nil.
func Of(err error) rpc.Code {
	if err == nil {
		return rpc.CodeOK
	}
	if e, ok := errors.AsType[*rpc.Error](err); ok {
		return e.Code
	}
	return classOf(err).code
}

// Wire returns an error with its details as the client port sends it, but without the address of
// the leader. err must not be nil.
func Wire(err error) *rpc.Error {
	if e, ok := errors.AsType[*rpc.Error](err); ok {
		return e
	}
	c := classOf(err)
	out := &rpc.Error{Code: c.code, Message: err.Error(), Field: c.field}
	if c.field != "" {
		out.Problem = out.Message
	}
	if c.field == rpc.FieldMajority {
		out.Problem = strings.TrimSuffix(out.Problem, "; nothing was done") // clients add that
	}
	if e, ok := errors.AsType[*node.NotLeaderError](err); ok && c.code == rpc.CodeNotLeader {
		out.Leader = string(e.Leader)
	}
	if e, ok := errors.AsType[*ledger.CompactedError](err); ok {
		out.First, out.Position = uint64(e.FirstIndex), uint64(e.FirstPosition)
	}
	if e, ok := errors.AsType[*model.CompactedError](err); ok {
		out.First, out.Position = uint64(e.FirstIndex), e.FirstPosition
	}
	if e, ok := errors.AsType[*model.RevisionError](err); ok {
		out.Asked, out.Bound = uint64(e.Asked), uint64(e.Bound)
	}
	if e, ok := errors.AsType[*model.OffsetError](err); ok {
		out.Field, out.Asked, out.Bound = e.Stream, e.Asked, e.First
	}
	if e, ok := errors.AsType[*model.InvalidError](err); ok {
		out.Field, out.Problem = e.Field, e.Problem
	}
	return out
}
