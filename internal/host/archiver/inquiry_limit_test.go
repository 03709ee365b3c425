package archiver

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// limitedBucket refuses a write within a second of the last one to that name.
type limitedBucket struct {
	archive.Storage
	mu      sync.Mutex
	written map[string]time.Time
}

func (b *limitedBucket) Put(ctx context.Context, name string, data []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.written[name]) < time.Second {
		return errors.New("too many writes to this name")
	}
	b.written[name] = time.Now()
	return b.Storage.Put(ctx, name, data)
}

// onPut calls a function before each write, which may refuse it.
type onPut struct {
	archive.Storage
	before func(name string) error
}

func (s onPut) Put(ctx context.Context, name string, data []byte) error {
	if err := s.before(name); err != nil {
		return err
	}
	return s.Storage.Put(ctx, name, data)
}

// recordOwner writes the record of a running cluster of one node.
func recordOwner(t *testing.T, storage archive.Storage, poll time.Duration) {
	r := record{
		Version: recordVersion, Node: "n1", Time: time.Now(), Poll: poll,
		Members: []witness.Member{{ID: "n1", Voter: true}},
	}
	require.NoError(t, putJSON(t.Context(), storage, clusterKey{id: "c"}.recordName("n1"), r))
}

func renewQuestion(t *testing.T, storage archive.Storage) {
	require.NoError(t, putJSON(t.Context(), storage, questionFile, question{recordVersion, time.Now()}))
}

func TestReplicasShareTheQuestionOnABucketWithAWriteLimit(t *testing.T) {
	for _, poll := range []time.Duration{time.Second, defaultInterval} {
		synctest.Test(t, func(t *testing.T) {
			bucket := &limitedBucket{Storage: archive.Dir(t.TempDir()), written: map[string]time.Time{}}
			recordOwner(t, bucket, poll)
			replicas := make([]Inquiry, 20)
			verdicts := make([]error, len(replicas))
			wait := max(answerPolls*poll, minAnswerWait)
			for began := time.Now(); time.Since(began) < wait+6*lookInterval; {
				for i := range replicas {
					replicas[i].Archive.Storage = bucket
					verdicts[i] = replicas[i].look(t.Context(), nil)
					require.True(t, verdicts[i] != nil || time.Since(began) >= wait, "the wait was cut short")
					time.Sleep(lookInterval / time.Duration(len(replicas)))
				}
			}
			assert.NoError(t, errors.Join(verdicts...))
		})
	}
}

func TestAQuestionThatWasAnsweredDoesNotCountAsUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		recordOwner(t, storage, time.Second)
		q := Inquiry{Archive: Options{Storage: storage}}
		require.ErrorIs(t, q.look(t.Context(), nil), errMayBeAlive)
		time.Sleep(time.Second)
		renewQuestion(t, storage) // Another replica asks once.
		recordOwner(t, storage, time.Second)
		for range 2 {
			time.Sleep(defaultInterval)
			require.ErrorIs(t, q.look(t.Context(), nil), errMayBeAlive)
		}
	})
}

func TestTheQuestionsOfOthersDoNotHideThatAReplicaMayOnlyRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		recordOwner(t, storage, time.Second)
		q := Inquiry{Archive: Options{Storage: onPut{storage, func(string) error { return fs.ErrPermission }}}}
		for range 10 {
			renewQuestion(t, storage)
			require.ErrorIs(t, q.look(t.Context(), nil), fs.ErrPermission)
			time.Sleep(lookInterval)
		}
	})
}

func TestAClaimNeedsAQuestionThatFollowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		refused := errors.New("too many writes to this name")
		for _, renewedAt := range []string{claimName(1), questionFile} {
			q := Inquiry{Archive: Options{Storage: onPut{storage, func(name string) error {
				if name == renewedAt {
					time.Sleep(time.Second)
					renewQuestion(t, storage)
				}
				if name == questionFile {
					return refused
				}
				return nil
			}}}}
			err := q.writeClaim(t.Context(), claimName(1), claim{Version: recordVersion})
			require.Equal(t, renewedAt == questionFile, err == nil, "renewed at %s: %v", renewedAt, err)
		}
	})
}

func TestAPauseOfTheLooksDoesNotProlongTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wait = answerPolls * defaultInterval
		storage := archive.Dir(t.TempDir())
		recordOwner(t, storage, defaultInterval)
		q := Inquiry{Archive: Options{Storage: storage}}
		require.ErrorIs(t, q.look(t.Context(), nil), errMayBeAlive)
		time.Sleep(wait + defaultInterval) // as in an outage of the archive
		renewQuestion(t, storage)
		recordOwner(t, storage, defaultInterval)
		began := time.Now()
		for q.look(t.Context(), nil) != nil {
			require.Less(t, time.Since(began), wait)
			time.Sleep(lookInterval)
		}
		require.Equal(t, wait, time.Since(began))
	})
}
