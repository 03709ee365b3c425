package kv

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// proposeInSession forwards an entry in an implicit session. The answer to a forwarded write is lost with its
// connection or its leader, and only a session can ask again without applying the entry twice.
func (r groupReplica) proposeInSession(ctx context.Context, entry []byte) (statemachine.Result, request.Timing, error) {
	if len(entry)+kvmachine.MaxStampBytes > r.MaxBody() || !kvmachine.SameInSession(entry) {
		return r.proposeAnywhere(ctx, entry)
	}
	var timing request.Timing
	result, err := once.Do(ctx, r.implicit, func(ctx context.Context) (result statemachine.Result, err error) {
		w := session.Of(ctx)
		if w.ID == 0 {
			result, timing, err = r.proposeAnywhere(ctx, entry)
			return result, err
		}
		stamped := newBody(len(entry) + kvmachine.MaxStampBytes)
		stamped.bytes = kvmachine.StampInto(stamped.bytes, entry, w)
		result, timing, err = r.proposeAnywhere(ctx, stamped.bytes)
		stamped.recycle(err)
		refusal, _ := result.Data.(error)
		if invalid, ok := errors.AsType[*InvalidError](refusal); ok && invalid.Field == "session" {
			// A restore from a file revives the lease without its results, and it then refuses every sequence.
			refusal = &InvalidError{Field: invalid.Field, Problem: invalid.Problem, Err: model.ErrSessionEnded}
		}
		if concernsOneAttempt(refusal) || errors.Is(refusal, model.ErrTooLarge) { // Do decides what follows these.
			return statemachine.Result{}, refusal
		}
		return result, err
	})
	return result, timing, err
}

// concernsOneAttempt reports whether the machine may have refused an entry without its session remembering that.
// An earlier attempt may then have taken effect, or still take effect.
func concernsOneAttempt(refusal error) bool {
	return errors.Is(refusal, model.ErrSessionEnded) || errors.Is(refusal, ErrBusy) ||
		errors.Is(refusal, model.ErrUnsupported) || errors.Is(refusal, kvop.ErrMalformed)
}
