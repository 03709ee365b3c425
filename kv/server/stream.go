package server

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// readStream reads a page of a stream. Only a read that finds nothing is counted as a waiting one.
func (h handler) readStream(
	ctx context.Context, r *service.Request, g service.Group, args *rpc.ReadStreamArgs,
) (rpc.Message, error) {
	opts := args.StreamReadOptions
	opts.Level, opts.Wait = kv.Local, 0
	page, err := g.Store.ReadStream(ctx, args.Stream, opts)
	if args.Wait > 0 && len(page.Messages) == 0 && (err == nil || errors.Is(err, model.ErrNoStream)) {
		opts.Wait, opts.Generation = min(args.Wait, rpc.MaxStreamWait), page.Info.Generation
		page, err = h.awaitMessages(ctx, r, g, args.Stream, opts)
	}
	return (*rpc.StreamPage)(&page), err
}

// awaitMessages is a read that waits for messages. A replica that falls behind may be missing some,
// so the client is then sent to another node.
func (h handler) awaitMessages(
	ctx context.Context, r *service.Request, g service.Group, stream string, opts model.StreamReadOptions,
) (model.StreamPage, error) {
	if err := g.Replica.KeepingUp(); err != nil {
		return model.StreamPage{}, err
	}
	release, err := h.svc.OpenStream(r.Who)
	defer release()
	if err == nil {
		err = budget.From(ctx).KeepMore(0) // Waiting readers must not fill the pool of requests.
	}
	if err != nil {
		return model.StreamPage{}, err
	}
	r.Waited = true
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.accepting, cancel)()
	page, err := g.Store.ReadStream(ctx, stream, opts)
	if err != nil && h.accepting.Err() != nil {
		err = kv.ErrClosed
	}
	return page, err
}

func listStreams(ctx context.Context, store *kv.Store, args *rpc.StreamsArgs) (rpc.Message, error) {
	opts := args.StreamListOptions
	opts.Level = kv.Local
	list, err := store.Streams(ctx, opts)
	return (*rpc.StreamList)(&list), err
}
