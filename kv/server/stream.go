package server

import (
	"cmp"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// readStream reads a page of a stream. Only a read that finds nothing is counted as a waiting one.
func (h handler) readStream(
	ctx context.Context, r *service.Request, g service.Group, call *rpc.Call, args *rpc.ReadStreamArgs,
) (rpc.Message, error) {
	opts := args.StreamReadOptions
	opts.Level, opts.Wait = kv.Local, 0
	page, err := g.Store.ReadStream(openbatch.Unrelated(ctx), args.Stream, opts)
	if args.Wait > 0 && len(page.Messages) == 0 && (err == nil || errors.Is(err, model.ErrNoStream)) {
		opts.Wait, opts.Generation = min(args.Wait, rpc.MaxStreamWait), page.Info.Generation
		err = h.awaitMessages(ctx, r, g, call, func(ctx context.Context) (err error) {
			page, err = g.Store.ReadStream(ctx, args.Stream, opts)
			return err
		})
	}
	return (*rpc.StreamPage)(&page), err
}

// waitStreams finds the ready cursors, and may read at them. Only a call that finds none is counted as a waiting read.
// The request's reservation of rpc.ElementBytes for each cursor also covers the wait and its result, except messages.
func (h handler) waitStreams(
	ctx context.Context, r *service.Request, g service.Group, call *rpc.Call, args *rpc.WaitStreamsArgs,
) (rpc.Message, error) {
	opts := args.StreamWaitOptions
	opts.Level = kv.Local
	opts.Wait = 0
	result, err := g.Store.WaitStreams(openbatch.Unrelated(ctx), opts)
	if err == nil && args.Wait > 0 && len(result.Ready) == 0 {
		opts.Wait = min(args.Wait, rpc.MaxStreamWait)
		err = h.awaitMessages(ctx, r, g, call, func(ctx context.Context) (err error) {
			result, err = g.Store.WaitStreams(ctx, opts)
			return err
		})
	}
	return (*rpc.WaitStreamsResult)(&result), err
}

// awaitMessages runs a read that waits for messages. A replica that falls behind may be missing some,
// so the client is then sent to another node.
func (h handler) awaitMessages(
	ctx context.Context, r *service.Request, g service.Group, call *rpc.Call, read func(context.Context) error,
) error {
	if err := g.Replica.KeepingUp(); err != nil {
		return err
	}
	release, err := h.svc.OpenWait(r.Who, len(r.Cursors))
	defer release()
	if err == nil {
		err = r.Hold.KeepMore(0) // Waiting readers must not fill the pool of requests.
	}
	if err != nil {
		return err
	}
	r.Waited = true
	waiting, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(h.accepting, func() { end(kv.ErrClosed) })()
	w := &waitingRead{group: g, permission: h.streamPermission(r, call), end: end}
	h.waitingReads.Store(w, nil)
	defer h.waitingReads.Delete(w)
	if err := w.permission.Read(func() error { return read(openbatch.Unrelated(waiting)) }); err != nil {
		return cmp.Or(context.Cause(waiting), err)
	}
	return nil
}

// waitingRead is a read that waits for messages.
type waitingRead struct {
	group      service.Group
	permission *rights.Stream
	end        context.CancelCauseFunc
}

// checkWaitingReads ends the reads that are no longer allowed, or have to continue at another node.
func (s *Server) checkWaitingReads() {
	for key := range s.waitingReads.Range {
		w := key.(*waitingRead)
		_, gone := s.stateOf(w.group)
		if err := cmp.Or(gone, w.group.Replica.KeepingUp(), w.permission.Check()); err != nil {
			w.end(err)
		}
	}
}

func listStreams(ctx context.Context, store *kv.Store, args *rpc.StreamsArgs) (rpc.Message, error) {
	opts := args.StreamListOptions
	opts.Level = kv.Local
	list, err := store.Streams(ctx, opts)
	return (*rpc.StreamList)(&list), err
}
