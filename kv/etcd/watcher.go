package etcd

import (
	"context"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

// watcher is one watch of a watchStream.
type watcher struct {
	id      int64
	request *pb.WatchCreateRequest
	changes *kvmachine.Watcher
	// allowed fails once the client may not read the keys any more.
	allowed func() error
	// release returns the watch to its user's quota.
	release func()
	// memory is the watch's reservation in the memory budget.
	memory budget.Hold
	// start is the first revision that the client wants. The client has all events up to sent, and
	// none after it.
	start, sent kv.Revision
	// unsent holds the events after sent that were already read.
	unsent kv.WatchBatch
	// queued is set while the watcher is in watchStream.woken. The stream's mu guards it.
	queued bool
	// lastResponse is when the last response was sent to the client.
	lastResponse time.Time
}

// noBound is above all revisions.
const noBound = kv.Revision(math.MaxUint64)

// begun reports whether this replica has reached the watch's start revision.
func (w *watcher) begun() bool { return w.sent+1 >= w.start }

// next returns the next events up to a revision, and advances sent past them. If more is false,
// there are none for now, and the watcher is woken when some arrive.
func (w *watcher) next(
	ctx context.Context, hold *budget.Hold, upTo kv.Revision,
) (events []kv.Event, more bool, err error) {
	if len(w.unsent.Events) == 0 {
		w.unsent, err = budget.Load(ctx, hold, func() (kv.WatchBatch, error) {
			batch, _, _, err := kvmachine.NextCharged(w.changes, hold)
			return batch, err
		})
		if err != nil {
			return nil, false, err
		}
	}
	w.sent = max(w.sent, min(w.unsent.Revision, upTo))
	events, w.unsent.Events = w.unsent.Events, nil
	more = len(events) > 0
	if n := slices.IndexFunc(events, func(e kv.Event) bool { return e.Item.ModRevision > upTo }); n >= 0 {
		events, w.unsent.Events = events[:n], events[n:]
	}
	return events, more, nil
}

// convert returns the events that the client wants, in etcd's form. Events at the compacted
// revision have no previous values, which is how Kubernetes detects a watch that began too late.
func (w *watcher) convert(changes []kv.Event, compacted kv.Revision) []*mvccpb.Event {
	events := make([]*mvccpb.Event, 0, len(changes))
	for i := range changes {
		e := &changes[i]
		out := &mvccpb.Event{Type: mvccpb.Event_PUT}
		filter := pb.WatchCreateRequest_NOPUT
		if e.Deleted {
			out.Type, filter = mvccpb.Event_DELETE, pb.WatchCreateRequest_NODELETE
			out.Kv = &mvccpb.KeyValue{Key: e.Item.Key, ModRevision: outRevision(e.Item.ModRevision)}
		} else {
			out.Kv = keyValue(&e.Item)
		}
		if slices.Contains(w.request.Filters, filter) {
			continue
		}
		if e.Previous != nil && e.Item.ModRevision > compacted {
			out.PrevKv = keyValue(e.Previous)
		}
		events = append(events, out)
	}
	return events
}

// send sends events, in fragments of up to limit bytes if the client accepts those.
func (w *watcher) send(
	stream pb.Watch_WatchServer, events []*mvccpb.Event, header *pb.ResponseHeader, limit int,
) error {
	for w.request.Fragment && len(events) > 1 {
		n, bytes := 0, 0
		for n < len(events) && (n == 0 || bytes+proto.Size(events[n]) <= limit) {
			bytes += proto.Size(events[n])
			n++
		}
		if n == len(events) {
			break
		}
		if err := stream.Send(&pb.WatchResponse{
			Header: header, WatchId: w.id, Events: events[:n], Fragment: true,
		}); err != nil {
			return err
		}
		events = events[n:]
	}
	return stream.Send(&pb.WatchResponse{Header: header, WatchId: w.id, Events: events})
}
