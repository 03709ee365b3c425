package topics_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/raft"
)

// TestConsumersFollow has consumers hold their pulls, read each message, and find the newest by its
// key, while the log grows and is trimmed, and files of the index are damaged.
func TestConsumersFollow(t *testing.T) {
	t.Parallel()
	const messages = 3000
	r := createReplica(t, ledgerOptions(disk.New(1)))
	o := indexOptions(r)
	o.Manual = false
	x := openIndex(t, o)
	var consumers sync.WaitGroup
	for id := range int32(3) {
		consumers.Go(func() {
			if err := consume(t, r, x, topics.Queue{Topic: "orders", ID: id}, messages); err != nil {
				t.Errorf("consumer %d: %v", id, err)
			}
		})
	}
	for i := range int64(messages) {
		for id := range int32(3) {
			r.append(t, 1, i, body(topics.Queue{Topic: "orders", ID: id}, i, []string{"k"}, 100))
		}
		if i%100 != 99 {
			continue
		}
		r.flush(t)
		r.commit(r.l.Last().Index)
		if i%600 == 599 {
			_, _, err := r.l.Trim(r.l.Last().Index / 2)
			require.NoError(t, err)
			if files := indexFiles(t, r.opts.FS); len(files) > 0 {
				_ = r.opts.FS.(*disk.Disk).Flip("topics/"+files[len(files)-1], 5000, 1) // it may be gone already
			}
		}
	}
	consumers.Wait()
	require.NoError(t, x.Close())
}

// consume reads a queue to a last offset, and skips what was trimmed before it came there.
func consume(t *testing.T, r *replica, x *topics.Index, q topics.Queue, end int64) error {
	var places []topics.Place
	for next := int64(0); next < end; {
		err := x.WaitMessage(t.Context(), q, next)
		if err != nil {
			return err
		}
		places, err = x.From(q, next, 32, places[:0])
		if err == nil {
			_, err = x.ByKey(topics.KeyQuery{Topic: q.Topic, Key: "k", From: time.Unix(0, next), Limit: 3})
		}
		if errors.Is(err, topics.ErrRebuilding) {
			err = x.WaitIndexed(t.Context(), r.Applied())
			places = nil
		}
		if err != nil {
			return err
		}
		for _, p := range places {
			b, err := x.Body(p)
			if errors.As(err, new(*ledger.CompactedError)) {
				continue
			}
			if err != nil {
				return err
			}
			if p.Offset > next && r.l.BaseID().Index < raft.Index(3*p.Offset)-2+raft.Index(q.ID) {
				return fmt.Errorf("offset %d comes after %d, and the log begins behind entry %v", p.Offset, next-1, r.l.BaseID())
			}
			var m topics.Message
			if !parse(b, &m) || m.Queue != q.ID || m.Offset != p.Offset || p.Offset < next {
				return errors.New("another message than the one asked for")
			}
			next = p.Offset + 1
		}
	}
	return x.WaitIndexed(t.Context(), raft.Index(3*end))
}
