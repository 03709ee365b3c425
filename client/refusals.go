package client

import (
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/secure"
)

// leastRefusalPatience keeps a short Options.RetryTimeout from ending a watch during a burst of load.
const leastRefusalPatience = 30 * time.Second

// refusals is the period in which nodes have kept refusing a watch or a Follower. An outage ends by itself,
// but a limit that is reached may not, so the caller has to learn of it.
type refusals struct{ first, last time.Time }

// outlast records a failed attempt, and reports whether the refusals have lasted for patience.
func (r *refusals) outlast(patience time.Duration, err error) bool {
	if !isRefusal(err) {
		return false
	}
	now := time.Now()
	if now.Sub(r.last) >= patience {
		r.first = now
	}
	r.last = now
	return now.Sub(r.first) >= patience
}

// isRefusal reports whether a node that is running has turned a request or its connection away.
func isRefusal(err error) bool {
	if answer, ok := errors.AsType[*rpc.Error](err); ok {
		return answer.Code == rpc.CodeBusy
	}
	return errors.As(err, new(*rpc.RefusedError)) || errors.As(err, new(*secure.HandshakeError))
}
