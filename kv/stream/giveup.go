package stream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// minSplitBytes is the smallest body that can be the reason why a dead letter does not fit.
const minSplitBytes = 4 << 10

// Skip is a function for [Options.OnFailure] that skips the failing message. The consumer logs the
// skipped message, and counts it in ConsumerInfo.Skipped.
func Skip(*txn.Tx, Message, error) error { return nil }

// DeadLetter returns a function for [Options.OnFailure] that appends the failing message to the
// named stream, which must not be the stream being consumed. The function adds the headers
// "dead-letter-stream" (the original stream), "dead-letter-offset" (the original offset, in
// decimal) and "dead-letter-error" (the error's text), as far as the limits on headers allow.
// It removes the delay of [After] or [At], which would suspend the retention of the dead letters.
//
// A message that is too large to commit together with the consumer's offset becomes two dead letters.
// Each has half of the body, and the header "dead-letter-part" with the value "1/2" or "2/2".
func DeadLetter(stream string) func(tx *txn.Tx, msg Message, cause error) error {
	return func(tx *txn.Tx, msg Message, cause error) error {
		if msg.Stream == stream {
			return fmt.Errorf("stream: the dead letters of %q must go to another stream", stream)
		}
		l := letter{stream, msg, cause}
		pending, ok := tx.Context().Value(pendingLettersKey{}).(*pendingLetters)
		switch {
		case !ok || len(msg.Body) < minSplitBytes:
			l.append(tx, msg.Body)
		case pending.split:
			l.append(tx, msg.Body[len(msg.Body)/2:], partHeader("2/2"))
		default:
			pending.large = append(pending.large, l)
			l.append(tx, msg.Body)
		}
		return nil
	}
}

// letter is a dead letter and the stream that it goes to.
type letter struct {
	stream string
	msg    Message
	cause  error
}

func partHeader(part string) model.Header { return model.Header{Name: "dead-letter-part", Value: part} }

func (l letter) append(tx *txn.Tx, body []byte, headers ...model.Header) {
	m := Message{Key: l.msg.Key, Headers: slices.Clone(l.msg.Headers), Body: body}
	m.Headers = slices.DeleteFunc(m.Headers, func(h model.Header) bool {
		return h.Name == consumerkeys.AfterHeader || h.Name == consumerkeys.AtHeader
	})
	headers = append(headers,
		model.Header{Name: "dead-letter-stream", Value: l.msg.Stream},
		model.Header{Name: "dead-letter-offset", Value: strconv.FormatUint(l.msg.Offset, 10)},
		model.Header{Name: "dead-letter-error", Value: errorText(l.cause)})
	for _, h := range headers {
		m.Headers = append(m.Headers, h)
		if op := model.AppendMessage(l.stream, m); op.Validate() != nil {
			m.Headers = m.Headers[:len(m.Headers)-1]
		}
	}
	tx.AppendMessage(l.stream, m)
}

// pendingLetters connects giveUp with DeadLetter, which the user's OnFailure may wrap.
type pendingLetters struct {
	// large are the dead letters that could be split. split is set once their first halves are committed.
	large []letter
	split bool
}

type pendingLettersKey struct{}

// lastAttempt reports whether the next failure leads to Options.OnFailure.
func (in *instance) lastAttempt() bool {
	return in.opts.OnFailure != nil && in.record.Failures+1 >= in.opts.MaxAttempts
}

// exhausted reports whether the next message goes to Options.OnFailure without another attempt.
func (in *instance) exhausted() bool {
	r := in.record
	return in.opts.OnFailure != nil && (r.Split || (r.Crashes >= minCrashes && r.Failures >= in.opts.MaxAttempts))
}

// giveUp passes the first message of a batch to Options.OnFailure.
func (in *instance) giveUp(ctx context.Context, generation uint64, batch []Message, cause error) (int, error) {
	offset := batch[0].Offset
	var pending pendingLetters
	err := in.transact(context.WithValue(ctx, pendingLettersKey{}, &pending), func(tx *txn.Tx, r *record) error {
		pending = pendingLetters{split: r.Split}
		r.moveTo(position{generation, offset + 1})
		r.Skipped++
		return in.opts.OnFailure(tx, in.forHandler(batch[:1], r)[0], cause)
	})
	if errors.Is(err, model.ErrTooLarge) && len(pending.large) > 0 {
		err = in.transact(ctx, func(tx *txn.Tx, r *record) error {
			for _, l := range pending.large {
				l.append(tx, l.msg.Body[:len(l.msg.Body)/2], partHeader("1/2"))
			}
			r.Split = true
			r.fail(cause)
			return nil
		})
		if err == nil {
			return in.giveUp(ctx, generation, batch, cause)
		}
	}
	if failure, ok := errors.AsType[*handlerError](err); ok && !fault.Is(failure.original, cause) {
		return 0, newHandlerError(fmt.Errorf("%w; OnFailure: %w", fault.Contain(cause), failure.error))
	} else if err != nil {
		return 0, err
	}
	in.log.Warn("the consumer has given up on a message", "offset", offset, keylog.Err(cause))
	return 1, nil
}
