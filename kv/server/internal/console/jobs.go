package console

import (
	"bytes"
	"context"
	"html/template"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// jobSearchTime is how long a page looks for jobs. To find those in one state, it may have to read a whole backlog.
const jobSearchTime = 3 * time.Second

// jobList has the first unfinished jobs of a consumer's workers.
type jobList struct {
	Consumer stream.ConsumerInfo
	// State is the filter, or empty.
	State stream.JobState
	Rows  []jobRow
	// More reports that the list ends at a limit of the page.
	More bool
}

// jobRow has previews in place of the message, so that a page does not hold whole bodies.
type jobRow struct {
	Offset          uint64
	State           stream.JobState
	Attempts        int
	Due             time.Time
	Instance, Error string
	Key             []byte
	Preview         template.HTML
}

// States returns the filters to choose from.
func (*jobList) States() []stream.JobState {
	return []stream.JobState{stream.JobRunning, stream.JobRetrying, stream.JobDelayed, stream.JobWaiting}
}

func (v *visit) jobs() (any, error) {
	v.chooseStore()
	name, consumer := v.query.Get("name"), v.query.Get("consumer")
	r := consumerRequest(name, consumerkeys.OfStream(name)+consumer+"/")
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (*jobList, error) {
		info, err := findWorkers(ctx, g.Store, name, consumer)
		if err != nil {
			return nil, err
		}
		l := &jobList{Consumer: info, State: stream.JobState(v.query.Get("state"))}
		return l, l.fill(ctx, g.Store)
	})
}

func findWorkers(ctx context.Context, store *kv.Store, name, consumer string) (stream.ConsumerInfo, error) {
	for c, err := range stream.Consumers(ctx, store, name) {
		if err != nil || (c.Name == consumer && c.Workers) {
			return c, err
		}
	}
	return stream.ConsumerInfo{}, errNotFound("the stream has no workers with this consumer name")
}

func (l *jobList) fill(ctx context.Context, db model.DB) error {
	search, cancel := context.WithTimeout(ctx, jobSearchTime)
	defer cancel()
	var states []stream.JobState
	if l.State != "" {
		states = append(states, l.State)
	}
	size := 0
	for j, err := range stream.Jobs(search, db, l.Consumer.Stream, l.Consumer.Name, states...) {
		if err != nil && (search.Err() == nil || ctx.Err() != nil) {
			return err
		}
		l.More = err != nil || len(l.Rows) == pageRows || size > readBytes
		if l.More {
			break
		}
		size += len(j.Message.Body)
		l.Rows = append(l.Rows, jobRow{
			Offset: j.Message.Offset, State: j.State, Attempts: j.Attempts, Due: j.Due, Instance: j.Instance,
			Error: j.Error, Key: bytes.Clone(j.Message.Key), Preview: previewHTML(j.Message.Body),
		})
	}
	return nil
}
