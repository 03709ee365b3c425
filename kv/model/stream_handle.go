package model

import (
	"cmp"
	"context"
	"iter"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
)

// Stream is a handle to a named stream of a DB. The stream need not exist, and the handle need not
// be closed. A Stream is safe for concurrent use. Its methods call the [DB], and return the DB's
// errors unchanged.
type Stream struct {
	db   DB
	name string
}

// NewStream returns a Stream whose methods call db.Txn and db.ReadStream. Use DB.Stream instead,
// unless you implement or wrap a DB.
func NewStream(db DB, name string) *Stream { return &Stream{db: db, name: name} }

// Name returns the stream's name.
func (s *Stream) Name() string { return s.name }

// Append appends a message and returns its offset. It creates the stream if necessary. If Append
// fails with ErrUncertain, the message may or may not have been appended. To append exactly once,
// get the Stream from a coord.Session, or use txn.Tx.Append.
func (s *Stream) Append(ctx context.Context, body []byte) (offset uint64, err error) {
	return s.AppendMessage(ctx, Message{Body: body})
}

// AppendMessage is like Append, but takes the key, headers and body from m.
func (s *Stream) AppendMessage(ctx context.Context, m Message) (offset uint64, err error) {
	result, err := s.db.Txn(ctx, Do(AppendMessage(s.name, m)))
	if err != nil {
		return 0, err
	}
	return result.Results[0].Offset, nil
}

// SetRetention sets the stream's retention. It creates the stream if necessary. An embedded store waits for the
// outcome through a loss of its leader, even if ctx has no deadline. If the stream already has that retention,
// SetRetention succeeds on full disks too, so that a service that calls it at each start can still start.
func (s *Stream) SetRetention(ctx context.Context, r Retention) error {
	_, err := s.db.Txn(outcome.Patient(ctx), Do(SetRetention(s.name, r)))
	if fault.Is(err, fault.New(fault.DiskFull, "")) && s.hasRetention(ctx, r) {
		return nil
	}
	return err
}

func (s *Stream) hasRetention(ctx context.Context, r Retention) bool {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // A replica without space may never catch up for the read.
	defer cancel()
	info, err := s.Info(ctx)
	return err == nil && info.Retention == r
}

// Trim removes the messages before offset; see [TrimStream]. The other messages keep their offsets.
func (s *Stream) Trim(ctx context.Context, offset uint64) error {
	_, err := s.db.Txn(ctx, Do(TrimStream(s.name, offset)))
	return err
}

// Delete removes the stream with its messages and its retention settings. Deleting a missing stream
// is not an error.
func (s *Stream) Delete(ctx context.Context) error {
	_, err := s.db.Txn(ctx, Do(DeleteStream(s.name)))
	return err
}

// Info describes the stream, using a linearizable read. It fails with ErrNoStream if the stream
// does not exist.
func (s *Stream) Info(ctx context.Context) (StreamInfo, error) {
	page, err := s.Read(ctx, StreamReadOptions{Offset: math.MaxUint64})
	return page.Info, err
}

// Read returns a page of messages; see DB.ReadStream.
func (s *Stream) Read(ctx context.Context, opts StreamReadOptions) (StreamPage, error) {
	return s.db.ReadStream(ctx, s.name, opts)
}

// OffsetAt returns the offset of the first retained message whose time is t or later. If there is
// no such message, OffsetAt returns the offset that the next appended message will get. It fails
// with ErrNoStream if the stream does not exist.
func (s *Stream) OffsetAt(ctx context.Context, t time.Time) (uint64, error) {
	page, err := s.Read(ctx, StreamReadOptions{Time: t, SkipRemoved: true, Limit: 1})
	return page.Next - uint64(len(page.Messages)), err
}

// followWait is the default wait of a follower's reads.
const followWait = 30 * time.Second

// Follow yields the messages from offset on, in order and without gaps or duplicates, and then
// waits for new ones. If the stream does not exist, Follow waits until it is created. Each range
// loop over the returned iterator starts again at offset. A slow reader does not delay appends, and
// does not keep retention from removing messages.
//
// The sequence ends after it yields an error: ctx's error, an *OffsetError if retention has removed
// the next message, ErrStreamDeleted, ErrRestored, or another error of DB.ReadStream.
func (s *Stream) Follow(ctx context.Context, offset uint64) iter.Seq2[Message, error] {
	return s.FollowWith(ctx, StreamReadOptions{Offset: offset})
}

// FollowWith is Follow with options. It reads the stream one page at a time. In opts, Offset,
// SkipRemoved and Time select the first message. Level applies to the first page, and later pages
// are at least as up to date. Limit, MaxBytes and Wait apply to each page.
//
// To resume after your program restarts, set [StreamReadOptions.Generation] and
// [StreamReadOptions.Seen] along with Offset. FollowWith then fails with ErrStreamDeleted if the
// stream was deleted in the meantime. It fails with ErrRestored if revision opts.Seen was lost when
// the cluster was restored to an earlier state.
func (s *Stream) FollowWith(ctx context.Context, opts StreamReadOptions) iter.Seq2[Message, error] {
	opts.Wait = cmp.Or(opts.Wait, followWait)
	return func(yield func(Message, error) bool) {
		if err := s.follow(outcome.Patient(openbatch.Following(ctx)), opts, yield); err != nil {
			yield(Message{}, err)
		}
	}
}

// follow yields messages until there is an error or yield returns false.
func (s *Stream) follow(ctx context.Context, opts StreamReadOptions, yield func(Message, error) bool) error {
	for linearizable := opts.Level == Linearizable; ; {
		page, err := s.Read(ctx, opts)
		if err != nil {
			return err
		}
		for _, m := range page.Messages {
			if err := ctx.Err(); err != nil {
				return err
			}
			if !yield(m, nil) {
				return nil
			}
		}
		opts.Generation, opts.Level = page.Info.Generation, AtLeastIndex(page.Applied)
		opts.Seen = max(opts.Seen, page.Revision)
		if len(page.Messages) > 0 {
			opts.Offset, opts.SkipRemoved, opts.Time = page.Next, false, time.Time{}
		} else if linearizable {
			opts.Level = Linearizable // The replica may be silent because it is cut off.
		}
	}
}
