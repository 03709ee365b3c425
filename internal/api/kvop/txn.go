package kvop

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ErrMalformed means that a request is not encoded correctly, or has an invalid session sequence number. It is the Err
// of a [model.InvalidError].
var ErrMalformed = errors.New("malformed")

// Branch returns the success branch of t if succeeded is true, and otherwise the failure branch.
func Branch(t *model.Txn, succeeded bool) []model.Op {
	if succeeded {
		return t.Success
	}
	return t.Failure
}
