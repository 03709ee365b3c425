package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/store/streamread"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Stream returns a handle to the named stream, a sequence of messages in the store. The stream need
// not exist. The call does not block. See docs/guides/streams.md.
func (s *Store) Stream(name string) *Stream { return model.NewStream(s, name) }

// ReadStream reads a page of a stream's messages from this replica. It fails with ErrNoStream if
// the stream does not exist and opts.Wait is not set. It fails with ErrStreamDeleted if the stream
// is deleted during the wait. For the errors that opts.Generation and opts.Seen can cause, see
// [model.StreamReadOptions].
//
// If retention has removed the message at opts.Offset, ReadStream fails with an *OffsetError, which
// matches ErrCompacted. Setting opts.SkipRemoved or opts.Time prevents that error. A replica that
// is catching up from a snapshot may not have the messages yet. ReadStream can then fail with
// ErrStateLost; read on another node. With opts.Wait, it can fail with ErrBehind, as [Store.WaitStreams] does.
func (s *Store) ReadStream(ctx context.Context, name string, opts StreamReadOptions) (StreamPage, error) {
	return s.ReadStreamInto(ctx, nil, name, opts)
}

// StreamBuffer is reusable memory for Store.ReadStreamInto. It grows as needed. The zero value is
// ready for use. It is not safe for concurrent use.
type StreamBuffer struct{ buffer streamread.Buffer }

// ReadStreamInto is like ReadStream, but avoids allocating and copying the messages. The returned
// messages are valid until buf is used again. The page may hold fewer messages than opts allow,
// even if the stream has more messages. With a nil buf, ReadStreamInto behaves like ReadStream.
func (s *Store) ReadStreamInto(
	ctx context.Context, buf *StreamBuffer, name string, opts StreamReadOptions,
) (_ StreamPage, err error) {
	var c call
	s.beginRead(ctx, &c, rpc.VerbReadStream)
	defer s.end(&c, nil, &err)
	c.own.Waits = opts.Wait > 0
	if s.sampling(&c) {
		s.sampleKey(&c, []byte(name), rpc.OneStream, false)
	}
	readPage := streamread.Page
	if buf != nil {
		readPage = buf.buffer.Page
	}
	if err := errors.Join(model.ValidateStream(name), kvop.ValidateStreamRead(opts)); err != nil {
		return StreamPage{}, err
	}
	steps, err := openbatch.BeforeRead(ctx, s.identify(), name, opts.Wait > 0)
	if err != nil {
		return StreamPage{}, err
	}
	began := time.Now()
	if err := s.awaitPollLevel(ctx, &c, opts.Level, began, opts.Wait); err != nil {
		return StreamPage{}, err
	}
	for {
		page, err := budget.Read(ctx, c.hold, func() (StreamPage, error) {
			return readPage(s.replica, streamread.Log(ctx, s.group), c.hold, name, opts)
		})
		if err != nil {
			return StreamPage{}, err
		}
		if page.Info.Generation == 0 && opts.Wait == 0 {
			return StreamPage{}, fmt.Errorf("kv: stream %q: %w", name, ErrNoStream)
		}
		left := opts.Wait - time.Since(began)
		if len(page.Messages) > 0 || opts.Wait == 0 {
			s.nameStore(page.Messages)
			return page, nil
		}
		if err := steps.Err(); err != nil {
			return StreamPage{}, err
		}
		if left <= 0 {
			return page, nil
		}
		if err := s.awaitStream(ctx, &c, page.Info, steps.Limit(left)); err != nil {
			return StreamPage{}, err
		}
		opts.Generation = page.Info.Generation
	}
}

// nameStore sets Message.Store.
func (s *Store) nameStore(messages []Message) {
	name := s.identify().Group
	for i := range messages {
		messages[i].Store = name
	}
}

// identify returns what is known about which store s is. An attached store doesn't know its cluster.
func (s *Store) identify() (store openbatch.Store) {
	if s.group != nil {
		store.Group = s.group.Name()
	}
	if s.host == nil {
		return store
	}
	if n := s.host.runningNode(); n != nil {
		store.Cluster = n
	}
	return store
}

// awaitStream blocks until a stream differs from seen, or for the timeout.
func (s *Store) awaitStream(ctx context.Context, c *call, seen StreamInfo, timeout time.Duration) error {
	began := time.Now()
	for left := timeout; left > 0; left = timeout - time.Since(began) {
		wait, cancel := context.WithTimeout(ctx, left)
		stop := s.behind.Listen(func(error) { cancel() }) // A replica that has stopped wakes no reader.
		_, err := kvmachine.ReadContext(wait, s.replica, func(m *kvmachine.Machine) (struct{}, error) {
			return struct{}{}, kvmachine.AwaitStream(wait, m, seen)
		})
		woken := wait.Err() == nil
		stop()
		cancel()
		if woken {
			return err
		}
		if err := cmp.Or(ctx.Err(), s.awaitPollLevel(ctx, c, AtLeastIndex(1), began, timeout)); err != nil {
			return err
		}
	}
	return nil
}

// locateTrims prepares the trims of a transaction. They may name any offset that their streams have reached.
func (s *Store) locateTrims(ctx context.Context, c *call, txn Txn) (*Txn, error) {
	if err := s.waitForReadLevelTimed(ctx, c, Linearizable); err != nil {
		return nil, err
	}
	return streamread.LocateTrims(s.replica, streamread.Log(ctx, s.group), txn)
}

// Streams returns a page of the store's streams, sorted by name.
func (s *Store) Streams(ctx context.Context, opts StreamListOptions) (_ StreamList, err error) {
	var c call
	s.beginRead(ctx, &c, rpc.VerbStreams)
	defer s.end(&c, nil, &err)
	if err := kvop.ValidateStreamList(opts); err != nil {
		return StreamList{}, err
	}
	if err := s.waitForReadLevelTimed(ctx, &c, opts.Level); err != nil {
		return StreamList{}, err
	}
	return read(ctx, c.hold, s.replica, func(m *kvmachine.Machine) (StreamList, error) {
		list, err := listStreams(m, opts)
		for _, info := range list.Streams {
			c.hold.Charge(1, len(info.Name)) // If this fails, read drops the list and calls again.
		}
		return list, err
	})
}

func listStreams(m *kvmachine.Machine, opts StreamListOptions) (list StreamList, err error) {
	limit := min(cmp.Or(opts.Limit, kvlimit.MaxPageStreams), kvlimit.MaxPageStreams)
	list.Streams, list.More, err = kvmachine.Streams(m, opts.Prefix, opts.After, limit)
	list.DefaultRetention = kvmachine.StreamTotals(m).Default
	return list, err
}
