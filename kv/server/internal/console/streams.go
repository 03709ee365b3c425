package console

import (
	"bytes"
	"context"
	"math"

	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// streamList is a page of the streams that the viewer may read.
type streamList struct {
	Prefix   []byte
	Narrowed bool
	Rows     []streamRow
	Next     string
}

type streamRow struct{ model.StreamInfo }

// Messages returns the number of stored messages.
func (r streamRow) Messages() uint64 { return r.Next - r.First }

func (v *visit) streams() (any, error) {
	v.chooseStore()
	prefix := v.prefix()
	spans, narrowed := v.c.Service.Readable(v.caller.Who, v.Group, prefix)
	r := service.Request{Op: service.OpListStreams, Txn: spans,
		Invalid: model.StreamListOptions{Prefix: string(prefix)}.Validate()}
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (*streamList, error) {
		l := &streamList{Prefix: prefix, Narrowed: narrowed}
		for _, span := range spans.Within([]byte(v.query.Get("from")), nil) {
			// The name after which the list begins may be below the span, and take one place.
			opts := model.StreamListOptions{After: nameBelow(span.From), Limit: pageRows + 2, Level: kv.Local}
			list, err := g.Store.Streams(ctx, opts)
			if err != nil {
				return nil, err
			}
			for _, info := range list.Streams {
				if !(service.Spans{span}).Contains([]byte(info.Name)) {
					continue
				}
				if len(l.Rows) == pageRows {
					l.Next = v.Link("streams", "prefix", prefix, "from", info.Name)
					return l, nil
				}
				l.Rows = append(l.Rows, streamRow{info})
			}
		}
		return l, nil
	})
}

// nameBelow returns a StreamListOptions.After that skips no name from the given one on.
func nameBelow(from []byte) string {
	b := bytes.Clone(from[:min(len(from), model.MaxStreamNameBytes)])
	last := len(b) - 1
	if last < 0 || b[last] == 0 {
		return string(b[:max(last, 0)])
	}
	b[last]--
	return string(b) + string(bytes.Repeat([]byte{0xff}, model.MaxStreamNameBytes-len(b)))
}

// streamTail is a feed of a stream's messages.
type streamTail struct {
	feed
	Info streamRow
}

func (v *visit) stream() (any, error) {
	v.chooseStore()
	name, generation, window := v.query.Get("name"), v.number("generation"), v.newFeed()
	r := service.Request{Op: service.OpReadStream, Stream: name, Invalid: model.ValidateStream(name)}
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (*streamTail, error) {
		end, err := g.Store.ReadStream(ctx, name, model.StreamReadOptions{Offset: math.MaxInt64, Level: kv.Local})
		if err != nil {
			return nil, err
		}
		t := &streamTail{feed: window, Info: streamRow{end.Info}}
		if generation != end.Info.Generation {
			t.from = 0
		}
		t.open(v, end.Info.First, end.Info.Next)
		rest, err := t.readEach(func(offset uint64) (feedRow, error) {
			m, err := readMessage(ctx, g.Store, name, end.Info.Generation, offset)
			link := v.Link("message", "name", name, "generation", end.Info.Generation, "offset", offset)
			return feedRow{Position: offset, Time: m.Time, Key: bytes.Clone(m.Key), Preview: previewHTML(m.Body),
				Size: len(m.Body), Link: link}, err
		})
		t.close(v, rest, 0, "name", name, "generation", end.Info.Generation)
		return t, err
	})
}

func readMessage(ctx context.Context, store *kv.Store, name string, generation, offset uint64) (model.Message, error) {
	opts := model.StreamReadOptions{Offset: offset, Generation: generation, Limit: 1, Level: kv.Local}
	page, err := store.ReadStream(ctx, name, opts)
	if err != nil {
		return model.Message{}, err
	}
	if len(page.Messages) == 0 {
		return model.Message{}, errNotFound("the stream has no message at this offset yet")
	}
	return page.Messages[0], nil
}

type messagePage struct {
	value
	model.Message
}

func (v *visit) message() (any, error) {
	v.chooseStore()
	name, generation, offset, x := v.query.Get("name"), v.number("generation"), v.number("offset"), v.newValue()
	r := service.Request{Op: service.OpReadStream, Stream: name, Invalid: model.ValidateStream(name)}
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (*messagePage, error) {
		m, err := readMessage(ctx, g.Store, name, generation, offset)
		x.Bytes = m.Body
		return &messagePage{x, m}, err
	})
}
