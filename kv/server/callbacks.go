package server

import (
	"context"
	"errors"
	"net/http"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// errIdentifyPanicked has no stack, because it is shown to a caller who is not identified.
var errIdentifyPanicked = errors.New("the program has failed to identify the caller; see the node's log")

// catchPanics wraps the program's functions so that a panic is logged. A panic in Identify refuses the request, and one
// in ClientOf or Tables leaves the address or the tables out.
func (o *Options) catchPanics() {
	if identify := o.Identify; identify != nil {
		callback := &fault.Callback{Name: "Identify", Log: o.Logger}
		o.Identify = func(r *http.Request) (user string, err error) {
			if callback.Run(func() { user, err = identify(r) }) != nil {
				return "", errIdentifyPanicked
			}
			return user, err
		}
	}
	if clientOf := o.ClientOf; clientOf != nil {
		callback := &fault.Callback{Name: "ClientOf", Log: o.Logger}
		o.ClientOf = func(peer string) (address string) {
			_ = callback.Run(func() { address = clientOf(peer) })
			return address
		}
	}
	if tables := o.Tables; tables != nil {
		callback := &fault.Callback{Name: "Tables", Log: o.Logger}
		o.Tables = func(ctx context.Context) (all []Table) {
			_ = callback.Run(func() { all = tables(ctx) })
			return all
		}
	}
}
