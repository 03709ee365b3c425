package fault

import "errors"

// ErrCatchingUp is wrapped by the errors of a replica that will serve again once it has fetched the log.
var ErrCatchingUp = errors.New("the replica is catching up")
