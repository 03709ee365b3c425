package workers

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The states of an unfinished job; see stream.JobState.
const (
	Running  = "running"
	Retrying = string(retrying)
	Delayed  = string(delayed)
	Waiting  = string(waiting)
)

// Unfinished is a job that is neither finished nor dead; see stream.JobInfo.
type Unfinished struct {
	Message  model.Message
	State    string
	Attempts int
	Error    string
	Due      time.Time
	Instance string
}

// view is a consumer's state at one revision.
type view struct {
	Consumer
	revision model.Revision
	state    state
	keysFrom consumerkeys.KeysFrom
	// stream describes the stream at that revision or a later one.
	stream model.StreamInfo
}

var errNoWorkers = errors.New("stream: the consumer belongs to Consume; only the workers of Work have jobs")

func (c Consumer) view(ctx context.Context) (view, error) {
	v := view{Consumer: c}
	read, err := c.DB.Txn(ctx, model.Do(model.Get(c.Keys.key(recordName)), model.Get(c.Keys.key(stateName))))
	if err != nil {
		return v, err
	}
	if !read.Results[1].Found {
		return v, errNoWorkers
	}
	v.revision = read.Revision
	r, err := decodeRecord(read.Results[0].Item)
	if err != nil {
		return v, err
	}
	v.state, err = decodeState(read.Results[1])
	if err != nil {
		return v, err
	}
	v.state.resume(r)
	v.keysFrom = r.KeysFrom
	v.stream, err = c.streamInfo(ctx)
	if v.state.Generation == 0 { // The workers have stopped before the stream was created.
		v.state.Generation = v.stream.Generation
	}
	return v, err
}

// all yields the keys in a directory.
func (v view) all(ctx context.Context, dir string) iter.Seq2[model.Item, error] {
	return coord.All(ctx, v.DB,
		model.RangeOptions{Prefix: v.Keys.key(dir), Revision: v.revision, Level: model.AtLeastRevision(v.revision)})
}

// placed is a parked job's ticket, and the name of its key.
type placed struct {
	ticket
	at string
}

// tickets yields the tickets in dueDir or laneDir.
func (v view) tickets(ctx context.Context, dir string) iter.Seq2[placed, error] {
	return func(yield func(placed, error) bool) {
		for item, err := range v.all(ctx, dir) {
			var p placed
			if err == nil {
				p.at = string(item.Key[len(v.Keys):])
				if !strings.Contains(p.at[len(dir):], "/") {
					continue // the bounds of a lane's queue
				}
				err = decode(item.Key, item.Value, &p.ticket)
			}
			if !yield(p, err) || err != nil {
				return
			}
		}
	}
}

// cancellations returns the orders in cancelDir, by offset.
func (v view) cancellations(ctx context.Context) (map[uint64]order, error) {
	all := map[uint64]order{}
	for item, err := range v.all(ctx, cancelDir) {
		if err != nil {
			return nil, err
		}
		var o order
		if _, offset := v.Keys.parse(item.Key); decode(item.Key, item.Value, &o) == nil {
			all[offset] = o
		}
	}
	return all, nil
}

// jobID identifies an unfinished job. Its ID is 0 unless it is parked.
type jobID struct{ offset, id uint64 }

// lister yields the unfinished jobs of a view.
type lister struct {
	view
	states   []string
	yield    func(Unfinished, error) bool
	canceled map[uint64]order
	// running has the name of the instance for each job that is claimed.
	running map[jobID]string
}

// errEnough ends a listing whose caller wants no more.
var errEnough = errors.New("stream: the listing was ended")

// Jobs yields the unfinished jobs that are in one of the states, or in any if there are none.
func (c Consumer) Jobs(ctx context.Context, states []string) iter.Seq2[Unfinished, error] {
	if len(states) == 0 {
		states = []string{Running, Retrying, Delayed, Waiting}
	}
	return func(yield func(Unfinished, error) bool) {
		v, err := c.view(ctx)
		if err == nil {
			l := lister{view: v, states: states, yield: yield, running: map[jobID]string{}}
			err = l.list(ctx)
		}
		if err != nil && err != errEnough {
			yield(Unfinished{}, err)
		}
	}
}

func (l *lister) wants(state string) bool { return slices.Contains(l.states, state) }

func (l *lister) list(ctx context.Context) (err error) {
	var hold paging.Hold
	defer hold.Stop()
	hold.Start(ctx, l.DB, l.revision)
	l.canceled, err = l.cancellations(ctx)
	if err != nil {
		return err
	}
	if err := l.listRunning(ctx); err != nil {
		return err
	}
	if slices.Equal(l.states, []string{Running}) {
		return nil
	}
	if err := l.listParked(ctx, dueDir); err != nil {
		return err
	}
	if l.wants(Waiting) {
		if err := l.listParked(ctx, laneDir); err != nil {
			return err
		}
	}
	if l.wants(Waiting) || l.wants(Delayed) {
		return l.listStream(ctx)
	}
	return nil
}

func (l *lister) listRunning(ctx context.Context) error {
	names := map[uint64]string{}
	for item, err := range l.all(ctx, memberDir) {
		if err != nil {
			return err
		}
		_, id := l.Keys.parse(item.Key)
		names[id] = string(item.Value)
	}
	for item, err := range l.all(ctx, claimsDir) {
		if err != nil {
			return err
		}
		list, err := decodeClaims(item.Key, item.Value)
		if err != nil {
			return err
		}
		_, id := l.Keys.parse(item.Key)
		name, alive := names[id]
		if !alive {
			continue
		}
		for _, c := range list.Claims {
			l.running[jobID{c.Offset, c.ID}] = name
			if !l.wants(Running) {
				continue
			}
			t := ticket{ID: c.ID, Offset: c.Offset, Size: c.Size}
			if err := l.emit(ctx, t, Unfinished{State: Running, Attempts: c.Attempt - 1, Instance: name}); err != nil {
				return err
			}
		}
	}
	return nil
}

// isListed reports whether a job was listed as running, or will never run.
func (l *lister) isListed(offset, id uint64) bool {
	_, running := l.running[jobID{offset, id}]
	o, canceled := l.canceled[offset]
	return running || (canceled && o.ID == id)
}

func (l *lister) listParked(ctx context.Context, dir string) error {
	for p, err := range l.tickets(ctx, dir) {
		if err != nil {
			return err
		}
		if l.isListed(p.Offset, p.ID) || !l.wants(string(p.Status)) {
			continue
		}
		job := Unfinished{State: string(p.Status), Attempts: p.Attempts, Error: p.Error}
		if p.Status != waiting && p.Due != 0 {
			job.Due = time.UnixMicro(p.Due)
		}
		if err := l.emit(ctx, p.ticket, job); err != nil {
			return err
		}
	}
	return nil
}

// emit yields a job with its message, unless it has finished since the view was read.
func (l *lister) emit(ctx context.Context, t ticket, job Unfinished) error {
	var m *model.Message
	if t.ID == 0 {
		found, err := l.readOffsets(ctx, l.revision, l.state.Generation, []uint64{t.Offset})
		if err != nil {
			return err
		}
		m = found[t.Offset]
		if m != nil {
			l.keysFrom.Apply(m, l.Name)
		}
	} else {
		found, err := l.readParked(ctx, l.revision, []ticket{t})
		if err != nil {
			return err
		}
		m = found[t.ID]
	}
	if m == nil {
		return nil
	}
	return l.emitMessage(m, job)
}

func (l *lister) emitMessage(m *model.Message, job Unfinished) error {
	removeDelay(m)
	job.Message = *m
	if !l.yield(job, nil) {
		return errEnough
	}
	return nil
}

// listStream lists the jobs that are not parked. It passes over finished messages for at most one page after each
// unfinished one.
func (l *lister) listStream(ctx context.Context) error {
	open := l.state.offsets()
	opts := model.StreamReadOptions{SkipRemoved: true, Generation: l.state.Generation, Seen: l.revision,
		Level: model.AtLeastRevision(l.revision)}
	for {
		skipped, _ := slices.BinarySearch(open, opts.Offset)
		opts.Offset = max(opts.Offset, l.state.Next)
		if skipped < len(open) {
			opts.Offset = open[skipped]
		}
		if opts.Offset >= l.stream.Next || l.stream.Generation != l.state.Generation {
			return nil
		}
		page, err := l.DB.ReadStream(ctx, l.Stream, opts)
		if err != nil || len(page.Messages) == 0 {
			return err
		}
		for _, m := range page.Messages {
			job := Unfinished{State: Waiting}
			if due, _ := dueTime(&m); due > time.Now().UnixMicro() { // An invalid delay makes a dead letter soon.
				job = Unfinished{State: Delayed, Due: time.UnixMicro(due)}
			}
			if !l.state.inStream(l.state.Generation, m.Offset) || l.isListed(m.Offset, 0) || !l.wants(job.State) {
				continue
			}
			l.keysFrom.Apply(&m, l.Name)
			if err := l.emitMessage(detach(m), job); err != nil {
				return err
			}
		}
		opts.Offset = page.Next
	}
}
