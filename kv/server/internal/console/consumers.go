package console

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// consumerList has the first consumers of a stream.
type consumerList struct {
	Stream string
	Rows   []stream.ConsumerInfo
	More   bool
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
		l := &consumerList{Stream: name}
		for c, err := range stream.Consumers(ctx, g.Store, name) {
			l.More = len(l.Rows) == pageRows
			if err != nil || l.More {
				return l, err
			}
			l.Rows = append(l.Rows, c)
		}
		return l, nil
	})
}
