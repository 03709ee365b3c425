package archiver

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// stallingBucket calls a function before it lists the records, with "list", and before a write, with "put". It then
// ignores the context, as a hard NFS mount does.
type stallingBucket struct {
	archive.Storage
	stall func(request string)
}

func (s stallingBucket) List(ctx context.Context, dir string) ([]string, error) {
	if dir == membersDir {
		s.stall("list")
	}
	return s.Storage.List(context.WithoutCancel(ctx), dir)
}

func (s stallingBucket) Put(ctx context.Context, name string, data []byte) error {
	s.stall("put")
	return s.Storage.Put(context.WithoutCancel(ctx), name, data)
}

func TestAnOwnerHasTimeToAnswerAfterAStall(t *testing.T) {
	for _, test := range []stall{
		{poll: defaultInterval, length: 22 * time.Second, in: "list"},
		{poll: defaultInterval, length: 22 * time.Second, in: "list", otherAsks: true},
		{poll: defaultInterval, length: 22 * time.Second, in: "put"},
		{poll: defaultInterval, length: 22 * time.Second, in: "pause", otherAsks: true},
		{poll: time.Second, length: 8 * time.Second, in: "list"},
		{poll: 2 * time.Second, length: 8 * time.Second, in: "put"},
	} {
		t.Run(fmt.Sprint(test.in, " ", test.length, " ", test.otherAsks), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { require.Greater(t, test.timeToAnswer(t), test.poll) })
		})
	}
}

// stall delays one request or pause of an inquiry, just after the owner has answered.
type stall struct {
	poll, length time.Duration
	in           string
	// otherAsks is set if another node renews the question as the stall ends.
	otherAsks bool
}

// timeToAnswer returns how long after the stall the owner counts as gone.
func (s stall) timeToAnswer(t *testing.T) time.Duration {
	storage := archive.Dir(t.TempDir())
	var armed bool
	var ended time.Time
	stallIn := func(place string) {
		if !armed || place != s.in {
			return
		}
		armed = false
		time.Sleep(s.length)
		if s.otherAsks {
			renewQuestion(t, storage)
		}
		ended = time.Now()
	}
	q := Inquiry{Archive: Options{Storage: stallingBucket{storage, stallIn}}}
	for range 2 {
		recordOwner(t, storage, s.poll)
		require.ErrorIs(t, q.look(t.Context(), nil), errMayBeAlive)
		time.Sleep(lookInterval)
	}
	armed = true
	stallIn("pause")
	for q.look(t.Context(), nil) != nil {
		time.Sleep(lookInterval)
	}
	require.False(t, armed)
	return time.Since(ended)
}

func TestTheWaitEndsOnAStorageThatIsAlwaysSlow(t *testing.T) {
	for _, poll := range []time.Duration{time.Second, defaultInterval} {
		longest := max(answerPolls*poll, minAnswerWait) + longestGap - lookInterval // The question lapses after that.
		for look := time.Second; look <= longest; look += time.Second {
			synctest.Test(t, func(t *testing.T) {
				storage := archive.Dir(t.TempDir())
				recordOwner(t, storage, poll)
				slow := func(request string) {
					if request == "list" {
						time.Sleep(look)
					}
				}
				q := Inquiry{Archive: Options{Storage: stallingBucket{storage, slow}}}
				require.NoError(t, q.Await(t.Context(), slog.New(slog.DiscardHandler)), "poll %v, look %v", poll, look)
			})
		}
	}
}
