package console

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"html/template"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// jobSearchTime is how long a page looks for jobs. To find those in one state, it may have to read a whole backlog.
const jobSearchTime = 3 * time.Second

// deadState is the filter for dead letters, which package stream does not count as jobs.
const deadState stream.JobState = "dead"

// jobList has the first unfinished jobs of a consumer's workers, and a page of their dead letters.
type jobList struct {
	Consumer stream.ConsumerInfo
	// State is the filter, or empty.
	State stream.JobState
	Rows  []jobRow
	// More reports that Rows ends at a limit of the page.
	More bool
	Dead []jobRow
	// Next is the address of further dead letters.
	Next string
}

// jobRow has previews in place of the message, so that a page does not hold whole bodies.
type jobRow struct {
	// ID is that of a dead letter.
	ID, Offset uint64
	State      stream.JobState
	Attempts   int
	// Time is when a job is due, or when a dead letter has last failed.
	Time            time.Time
	Instance, Error string
	Key             []byte
	Preview         template.HTML
}

// States returns the filters to choose from.
func (*jobList) States() []stream.JobState {
	return []stream.JobState{stream.JobRunning, stream.JobRetrying, stream.JobDelayed, stream.JobWaiting, deadState}
}

func (v *visit) jobs() (any, error) {
	state, from := stream.JobState(v.query.Get("state")), v.number("from")
	return readWorkers(v, func(ctx context.Context, g service.Group, c stream.ConsumerInfo) (*jobList, error) {
		l := &jobList{Consumer: c, State: state}
		if state == "" || state == deadState {
			if err := l.addDead(ctx, v, g.Store, from); err != nil || state == deadState {
				return l, err
			}
		}
		return l, l.fill(ctx, g.Store)
	})
}

// readWorkers calls load with the consumer that the query names, if the viewer may read its keys and its stream.
func readWorkers[T any](
	v *visit, load func(context.Context, service.Group, stream.ConsumerInfo) (T, error),
) (T, error) {
	v.chooseStore()
	name, consumer := v.query.Get("name"), v.query.Get("consumer")
	r := consumerRequest(name, consumerkeys.OfStream(name)+consumer+"/")
	return read(v, r, func(ctx context.Context, _ *service.Request, g service.Group) (none T, _ error) {
		for c, err := range stream.Consumers(ctx, g.Store, name) {
			if err != nil {
				return none, err
			}
			if c.Name == consumer && c.Workers {
				return load(ctx, g, c)
			}
		}
		if missing, err := lacksStream(ctx, g, name); err != nil || missing {
			return none, cmp.Or(err, errNoStream(name))
		}
		return none, errNotFound(fmt.Sprintf("the stream %q has no workers named %.80q", name, consumer))
	})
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
			Offset: j.Message.Offset, State: j.State, Attempts: j.Attempts, Time: j.Due, Instance: j.Instance,
			Error: j.Error, Key: bytes.Clone(j.Message.Key), Preview: previewHTML(j.Message.Body),
		})
	}
	return nil
}
