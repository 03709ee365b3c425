package console

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// consumerList has the first consumers of a stream.
type consumerList struct {
	Stream string
	Rows   []stream.ConsumerInfo
	More   bool
	// Missing reports that the stream does not exist, although it has consumers.
	Missing bool
}

// consumerRequest needs the right to read a stream, and the keys of its consumers under a prefix.
func consumerRequest(name, prefix string) service.Request {
	keys := []byte(prefix)
	needs := service.Spans{{From: keys, To: model.PrefixEnd(keys)}, {From: []byte(name), To: []byte(name + "\x00")}}
	return service.Request{Op: service.OpListStreams, Txn: needs, Invalid: model.ValidateStream(name)}
}

func (v *visit) consumers() (any, error) {
	v.chooseStore()
	name := v.query.Get("name")
	r := consumerRequest(name, consumerkeys.OfStream(name))
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (*consumerList, error) {
		missing, err := lacksStream(ctx, g, name)
		if err != nil {
			return nil, err
		}
		l := &consumerList{Stream: name, Missing: missing}
		for c, err := range stream.Consumers(ctx, g.Store, name) {
			l.More = len(l.Rows) == pageRows
			if err != nil || l.More {
				return l, err
			}
			l.Rows = append(l.Rows, c)
		}
		if missing && len(l.Rows) == 0 {
			return nil, errNoStream(name)
		}
		return l, nil
	})
}

// HasSkipped reports whether a consumer has given up on messages.
func (l *consumerList) HasSkipped() bool {
	return slices.ContainsFunc(l.Rows, func(c stream.ConsumerInfo) bool { return c.Skipped > 0 })
}

func lacksStream(ctx context.Context, g service.Group, name string) (bool, error) {
	_, err := g.Store.ReadStream(ctx, name, model.StreamReadOptions{Offset: math.MaxInt64, Level: kv.Local})
	if errors.Is(err, model.ErrNoStream) {
		return true, nil
	}
	return false, err
}

func errNoStream(name string) error { return errNotFound(fmt.Sprintf("there is no stream %q", name)) }
