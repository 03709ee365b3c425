package console

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// skippingDB is a store whose ranges under dir begin no earlier than first.
type skippingDB struct {
	model.DB
	dir, first []byte
}

// Range implements model.DB.
func (s skippingDB) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if bytes.HasPrefix(opts.From, s.dir) && bytes.Compare(opts.From, s.first) < 0 {
		opts.From = s.first
	}
	return s.DB.Range(ctx, opts)
}

// deadJobs yields a consumer's dead letters from an ID on, without reading the earlier ones.
func deadJobs(ctx context.Context, db model.DB, c stream.ConsumerInfo, from uint64) iter.Seq2[stream.DeadJob, error] {
	dir := consumerkeys.OfStream(c.Stream) + c.Name + "/" + consumerkeys.DeadDir
	db = skippingDB{db, []byte(dir), fmt.Appendf(nil, "%s%016x", dir, from)}
	return stream.DeadLetters(ctx, db, c.Stream, c.Name)
}

// addDead adds a page of dead letters.
func (l *jobList) addDead(ctx context.Context, v *visit, db model.DB, from uint64) error {
	size := 0
	for d, err := range deadJobs(ctx, db, l.Consumer, from) {
		if err != nil {
			return err
		}
		if len(l.Dead) == pageRows || size > readBytes {
			l.Next = v.With("state", deadState, "from", d.ID)
			break
		}
		size += len(d.Message.Body)
		l.Dead = append(l.Dead, jobRow{
			ID: d.ID, Offset: d.Message.Offset, Attempts: d.Attempts, Time: d.Time, Error: d.Error,
			Key: bytes.Clone(d.Message.Key), Preview: previewHTML(d.Message.Body),
		})
	}
	return nil
}

// deadPage is a dead letter of workers. It shows their copy of the message, which the stream may no longer have.
type deadPage struct {
	messagePage
	Consumer stream.ConsumerInfo
	Job      stream.DeadJob
}

func (v *visit) dead() (any, error) {
	id, x := v.number("id"), v.newValue()
	return readWorkers(v, func(ctx context.Context, g service.Group, c stream.ConsumerInfo) (*deadPage, error) {
		for d, err := range deadJobs(ctx, g.Store, c, id) {
			if err != nil {
				return nil, err
			}
			if d.ID > id {
				break
			}
			x.Bytes = d.Message.Body
			return &deadPage{messagePage{x, d.Message}, c, d}, nil
		}
		return nil, errNotFound(fmt.Sprintf("consumer %s has no dead letter %d; it may have been resent or discarded",
			c.Name, id))
	})
}

// failureOf returns the error with which stream.DeadLetter has appended a message, or "".
func failureOf(m model.Message) string {
	for _, h := range slices.Backward(m.Headers) { // A dead letter of a dead letter has several.
		if h.Name == "dead-letter-error" {
			return h.Value
		}
	}
	return ""
}
