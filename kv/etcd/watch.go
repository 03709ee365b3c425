package etcd

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

// watches implements the Watch service.
type watches struct {
	pb.UnimplementedWatchServer
	*Server
}

const (
	// notifyInterval is how often a watch with progress_notify gets a progress notification.
	notifyInterval = 5 * time.Second
	// streamWatch is the watch ID in responses that concern no watch, or all watches of a stream.
	streamWatch = -1
	// maxWatches bounds the watches of a stream.
	maxWatches = 1 << 17
	// watchBytes is the memory of a watch, in addition to its request.
	watchBytes = 768
)

// watchStream holds a client's watches on one stream. Only its loop sends responses. The loop owns
// all fields except those that mu guards.
type watchStream struct {
	server *Server
	stream pb.Watch_WatchServer
	// ctx is that of the stream, with its login pinned.
	ctx    context.Context
	all    map[int64]*watcher
	nextID int64

	mu     sync.Mutex
	woken  []*watcher
	signal chan struct{}
}

// Watch serves the watches of a client.
func (w *watches) Watch(stream pb.Watch_WatchServer) (err error) {
	s := &watchStream{server: w.Server, stream: stream, ctx: w.pinLogin(stream.Context()),
		all: map[int64]*watcher{}, signal: make(chan struct{}, 1)}
	defer func() {
		for _, x := range s.all {
			s.remove(x)
		}
	}()
	requests := receive(stream.Context(), stream.Recv, 0)
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for err == nil {
		select {
		case r, open := <-requests:
			if open {
				err = s.request(r)
			} else {
				requests = nil // The watches continue: JSON clients close their side after one request.
			}
		case <-s.signal:
			err = s.serveWoken()
		case <-ticker.C:
			err = s.tick()
		case <-stream.Context().Done():
			err = stream.Context().Err()
		case <-w.ctx.Done():
			err = rpctypes.ErrGRPCStopped
		}
	}
	return w.streamError(stream.Context(), err)
}

// receive returns a channel of a stream's requests, with a buffer of size ahead. The channel is
// closed after the last one. gRPC ends a stream that can't be read, and ctx with it.
func receive[T any](ctx context.Context, next func() (T, error), ahead int) <-chan T {
	requests := make(chan T, ahead)
	go func() {
		defer close(requests)
		for r, err := next(); err == nil; r, err = next() {
			select {
			case requests <- r:
			case <-ctx.Done():
				return
			}
		}
	}()
	return requests
}

// wake queues a watcher to be served. It does not block.
func (s *watchStream) wake(w *watcher) {
	s.mu.Lock()
	if !w.queued {
		w.queued = true
		s.woken = append(s.woken, w)
	}
	s.mu.Unlock()
	select {
	case s.signal <- struct{}{}:
	default:
	}
}

func (s *watchStream) serveWoken() error {
	s.mu.Lock()
	woken := s.woken
	s.woken = nil
	for _, w := range woken {
		w.queued = false
	}
	s.mu.Unlock()
	for _, w := range woken {
		if err := s.serve(w, noBound); err != nil {
			return err
		}
	}
	return nil
}

func (s *watchStream) request(r *pb.WatchRequest) error {
	switch r := r.RequestUnion.(type) {
	case *pb.WatchRequest_CreateRequest:
		return s.create(r.CreateRequest)
	case *pb.WatchRequest_CancelRequest:
		w := s.all[r.CancelRequest.WatchId]
		if w == nil {
			return nil
		}
		s.remove(w)
		return s.stream.Send(&pb.WatchResponse{Header: s.server.header(), WatchId: w.id, Canceled: true})
	case *pb.WatchRequest_ProgressRequest:
		return s.answerProgress()
	}
	return nil
}

func (s *watchStream) remove(w *watcher) {
	w.changes.Close()
	w.release()
	w.memory.Release()
	delete(s.all, w.id)
}

// create begins a watch. Its first response precedes all events.
func (s *watchStream) create(r *pb.WatchCreateRequest) error {
	refuse := func(why string) error {
		return s.stream.Send(&pb.WatchResponse{Header: s.server.header(), WatchId: streamWatch, Created: true, Canceled: true, CancelReason: why})
	}
	switch {
	case r.StartRevision < 0:
		return refuse(rpctypes.ErrCompacted.Error())
	case len(s.all) >= maxWatches:
		return refuse(rpctypes.ErrTooManyRequests.Error())
	}
	id := r.WatchId
	if id == 0 {
		for s.all[s.nextID] != nil {
			s.nextID++
		}
		id = s.nextID
		s.nextID++
	} else if s.all[id] != nil || id < 0 {
		return refuse("mvcc: duplicate watch ID provided on the WatchStream")
	}
	key := r.Key
	if len(key) == 0 { // etcd treats it as the lowest key
		key = []byte{0}
	}
	from, to := interval(key, r.RangeEnd)
	if isEmpty(from, to) {
		return refuse("mvcc: watcher range is empty")
	}
	ctx, opts := s.ctx, kv.WatchOptions{From: from, To: to, Previous: r.PrevKv}
	request := s.server.request(ctx, service.OpWatch)
	request.From, request.To = from, to
	if r.StartRevision > 0 {
		opts.Revision = max(inRevision(r.StartRevision), 1)
	} else { // The watch must begin after every revision that the client has seen at any member.
		request.Level = &kv.Linearizable
	}
	release, overQuota := s.server.svc.OpenWatch(request.Who)
	begin := func(context.Context) error {
		if _, newest := kvmachine.Revisions(bridge.Group(s.server.group)); r.StartRevision == 0 {
			opts.Revision = newest + 1
		}
		return cmp.Or(overQuota, kvop.ValidateWatch(opts))
	}
	err := s.server.streamError(ctx, s.server.store.WhileKeepingUp(ctx,
		func(ctx context.Context) error { return s.server.runInStream(ctx, request, begin) }))
	if err != nil {
		release()
		if status.Code(err) == codes.Unavailable {
			return err // the client watches on another member
		}
		return refuse(cmp.Or(overQuota, err).Error())
	}
	w := &watcher{id: id, request: r, start: opts.Revision, lastResponse: time.Now(), release: release,
		allowed: s.server.svc.Stream(&request).Check}
	w.memory = budget.From(s.stream.Context()).Sibling()
	if w.memory.Keep(watchBytes+4*proto.Size(r)) != nil {
		release()
		return refuse(rpctypes.ErrTooManyRequests.Error())
	}
	w.changes = kvmachine.NewWatcher(bridge.Group(s.server.group), opts, func() { s.wake(w) })
	s.all[id] = w
	header := s.server.header()
	if r.StartRevision == 0 {
		header = s.server.headerAt(opts.Revision - 1)
	}
	if err := s.stream.Send(&pb.WatchResponse{Header: header, WatchId: id, Created: true}); err != nil {
		return err
	}
	s.wake(w)
	return nil
}

// maxBatches is how many batches a watch sends before others have their turn.
const maxBatches = 64

// serve sends a watch's pending events, up to a revision.
func (s *watchStream) serve(w *watcher, upTo kv.Revision) error {
	if s.all[w.id] != w {
		return nil
	}
	hold := budget.From(s.stream.Context())
	defer hold.Drop()
	for range maxBatches {
		events, more, err := w.next(s.stream.Context(), hold, upTo)
		if err == nil {
			err = w.allowed() // the right may have been revoked before these events were written
		}
		if err != nil {
			return s.fail(w, err)
		}
		if !more {
			return nil
		}
		compacted, _ := kvmachine.Revisions(bridge.Group(s.server.group))
		if wanted := w.convert(events, compacted); len(wanted) > 0 {
			w.lastResponse = time.Now()
			limit := s.server.opts.Limits.requestBytes()
			if err := w.send(s.stream, wanted, s.server.headerAt(w.sent), limit); err != nil {
				return err
			}
		}
		if w.sent >= upTo {
			break
		}
	}
	s.wake(w)
	return nil
}

// fail ends a watch whose changes can't be read.
func (s *watchStream) fail(w *watcher, err error) error {
	s.remove(w)
	response := &pb.WatchResponse{Header: s.server.header(), WatchId: w.id, Canceled: true}
	if compacted := new(kv.RevisionError); errors.As(err, &compacted) {
		response.CompactRevision, response.CancelReason = outRevision(compacted.Bound),
			rpctypes.ErrorDesc(rpctypes.ErrGRPCCompacted)
		return s.stream.Send(response)
	}
	if status.Code(toEtcdError(err)) == codes.PermissionDenied {
		response.CancelReason = rpctypes.ErrorDesc(rpctypes.ErrGRPCPermissionDenied)
		return s.stream.Send(response)
	}
	if errors.Is(err, kv.ErrTooLarge) { // etcd's Go client would hide the reason of a canceled watch
		return status.Error(codes.ResourceExhausted, "etcdserver: "+err.Error())
	}
	return err // the client watches on another member
}

// answerProgress sends a revision that all watches of the stream have reached. The client resumes
// them from there, so each must have sent all events up to it, and none after it. While a watch is
// far behind or has not begun there is no response, as with etcd: clients ask again.
func (s *watchStream) answerProgress() error {
	var revision kv.Revision
	for _, w := range s.all {
		if err := s.serve(w, noBound); err != nil {
			return err
		}
		revision = max(revision, w.sent)
	}
	for _, w := range s.all { // The store may have changed since the first ones were served.
		if err := s.serve(w, revision); err != nil {
			return err
		}
		if w.sent != revision || !w.begun() {
			return nil
		}
	}
	if len(s.all) == 0 {
		return nil
	}
	return s.stream.Send(&pb.WatchResponse{Header: s.server.headerAt(revision), WatchId: streamWatch})
}

// tick ends the watches that are no longer allowed, and the stream if the replica is behind or has
// stopped. It sends progress notifications to idle watches with progress_notify.
func (s *watchStream) tick() error {
	if err := bridge.Group(s.server.group).KeepingUp(); err != nil {
		return err
	}
	for _, w := range s.all {
		if err := s.serve(w, noBound); err != nil {
			return err
		}
		if w.request.ProgressNotify && s.all[w.id] == w && w.begun() && time.Since(w.lastResponse) >= notifyInterval {
			w.lastResponse = time.Now()
			if err := s.stream.Send(&pb.WatchResponse{Header: s.server.headerAt(w.sent), WatchId: w.id}); err != nil {
				return err
			}
		}
	}
	return nil
}
