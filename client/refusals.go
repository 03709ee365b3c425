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
type refusals struct {
	first, last time.Time
	// busy is set if a node of the cluster has refused the request itself.
	busy bool
}

// outlast records a failed attempt, and reports whether the refusals have lasted for patience.
func (r *refusals) outlast(patience time.Duration, err error) bool {
	answer, answered := errors.AsType[*rpc.Error](err)
	switch {
	case answered && answer.Code == rpc.CodeBusy:
		r.busy = true
	case errors.As(err, new(*rpc.RefusedError)), errors.As(err, new(*secure.HandshakeError)):
	case r.busy:
		return false
	default:
		*r = refusals{} // An outdated address may refuse connections while the cluster is only down.
		return false
	}
	now := time.Now()
	if now.Sub(r.last) >= patience {
		r.first = now
	}
	r.last = now
	return now.Sub(r.first) >= patience
}
