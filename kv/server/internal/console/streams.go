package console

import (
	"bytes"
	"context"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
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

type streamRow struct {
	model.StreamInfo
	// Dead is the number of dead letters of the stream's workers, if Counted is set.
	Dead    uint64
	Counted bool
}

// Messages returns the number of stored messages.
func (r streamRow) Messages() uint64 { return r.Next - r.First }

func (v *visit) streams() (any, error) {
	v.chooseStore()
	prefix := v.prefix()
	spans, narrowed := v.c.Service.Readable(v.caller.Who, v.Group, prefix)
	// A viewer without rights to the consumers still gets the list. The request needs only those of their keys that
	// the viewer seems to have the right to read.
	readable, _ := v.c.Service.Readable(v.caller.Who, v.Group, nil)
	consumers := readable.Within([]byte(consumerkeys.Prefix), model.PrefixEnd([]byte(consumerkeys.Prefix)))
	r := service.Request{Op: service.OpListStreams, Txn: slices.Concat(spans, consumers),
		Invalid: kvop.ValidateStreamList(model.StreamListOptions{Prefix: string(prefix)})}
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (*streamList, error) {
		l := &streamList{Prefix: prefix, Narrowed: narrowed}
		if err := l.addRows(ctx, v, g.Store, spans); err != nil {
			return nil, err
		}
		return l, l.countDead(ctx, g.Store, consumers)
	})
}

func (l *streamList) addRows(ctx context.Context, v *visit, store *kv.Store, spans service.Spans) error {
	for _, span := range spans.Within([]byte(v.query.Get("from")), nil) {
		// The name after which the list begins may be below the span, and take one place.
		opts := model.StreamListOptions{After: nameBelow(span.From), Limit: pageRows + 2, Level: kv.Local}
		list, err := store.Streams(ctx, opts)
		if err != nil {
			return err
		}
		for _, info := range list.Streams {
			if !(service.Spans{span}).Contains([]byte(info.Name)) {
				continue
			}
			if len(l.Rows) == pageRows {
				l.Next = v.Link("streams", "prefix", l.Prefix, "from", info.Name)
				return nil
			}
			l.Rows = append(l.Rows, streamRow{StreamInfo: info})
		}
	}
	return nil
}

// countDead counts the dead letters of the streams whose consumers are all readable, until scanTime has passed.
func (l *streamList) countDead(ctx context.Context, store *kv.Store, readable service.Spans) (err error) {
	began := time.Now()
	for i := range l.Rows {
		if i >= untimedRows && time.Since(began) > scanTime {
			break
		}
		row := &l.Rows[i]
		prefix := consumerkeys.OfStream(row.Name)
		if !coversPrefix(readable, []byte(prefix)) {
			continue
		}
		if row.Dead, row.Counted, err = deadLetters(ctx, store, prefix); err != nil {
			return err
		}
	}
	return nil
}

func coversPrefix(spans service.Spans, prefix []byte) bool {
	end := model.PrefixEnd(prefix)
	parts := spans.Within(prefix, end)
	return len(parts) == 1 && bytes.Equal(parts[0].From, prefix) && bytes.Equal(parts[0].To, end)
}

// deadLetters adds up the dead letters of the consumers under a prefix. It gives up if they are more than pageRows.
func deadLetters(ctx context.Context, store *kv.Store, prefix string) (dead uint64, counted bool, _ error) {
	var parked consumerkeys.Counts
	consumers := 0
	for item, err := range consumerkeys.Scan(ctx, localRanges{store}, prefix) {
		if err != nil {
			return 0, false, err
		}
		parked.Add(item)
		if !consumerkeys.IsRecord(item.Key) {
			continue
		}
		consumers++
		if consumers > pageRows {
			return 0, false, nil
		}
		dead += parked.Dead
	}
	return dead, true, nil
}

// localRanges reads from this node's replica, so that a page needs no quorum.
type localRanges struct{ store *kv.Store }

func (s localRanges) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	opts.Level = kv.Local
	return s.store.Range(ctx, opts)
}

// nameBelow returns a StreamListOptions.After that skips no name from the given one on.
func nameBelow(from []byte) string {
	b := bytes.Clone(from[:min(len(from), kvlimit.MaxStreamNameBytes)])
	last := len(b) - 1
	if last < 0 || b[last] == 0 {
		return string(b[:max(last, 0)])
	}
	b[last]--
	return string(b) + string(bytes.Repeat([]byte{0xff}, kvlimit.MaxStreamNameBytes-len(b)))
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
		t := &streamTail{feed: window, Info: streamRow{StreamInfo: end.Info}}
		if generation != end.Info.Generation {
			t.from = 0
		}
		t.open(v, g, end.Info.First, end.Info.Next)
		rest, err := t.readEach(func(offset uint64) (feedRow, error) {
			m, err := readMessage(ctx, g.Store, name, end.Info.Generation, offset)
			link := v.Link("message", "name", name, "generation", end.Info.Generation, "offset", offset)
			row := feedRow{Position: offset, Time: m.Time, Key: bytes.Clone(m.Key), Preview: previewHTML(m.Body),
				Size: len(m.Body), Link: link}
			if failure := failureOf(m); failure != "" {
				row.Failure = failureHTML(failure)
			}
			return row, err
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
