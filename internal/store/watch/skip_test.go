package watch_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// unskippable is a history of ten revisions without watched keys, which Since returns one by one.
type unskippable struct {
	past
	skipErr      error
	steps, skips int
}

func (h *unskippable) Since(since model.Revision, _ func([]byte) bool) (model.WatchBatch, error) {
	h.steps++
	return model.WatchBatch{Revision: since}, nil
}

func (h *unskippable) Skip(since model.Revision, _, _ []byte) (model.Revision, bool, error) {
	h.skips++
	return since, false, h.skipErr
}

func readUnskippable(t *testing.T, skipErr error) *unskippable {
	h := &unskippable{past: past{revision: 10, oldest: 1}, skipErr: skipErr}
	w, err := watch.NewHub(h).Watch(model.WatchOptions{Revision: 1}, func() {})
	require.NoError(t, err)
	defer w.Close()
	batch, ok, err := w.Next()
	require.NoError(t, err)
	require.False(t, ok)
	require.EqualValues(t, 10, batch.Revision)
	return h
}

func TestAWatcherStopsAskingAHistoryThatCannotSkip(t *testing.T) {
	h := readUnskippable(t, nil)
	require.Equal(t, 10, h.steps)
	require.Equal(t, 1, h.skips)
}

func TestACompactionThatOnlyASkipMeetsDoesNotEndAWatch(t *testing.T) {
	h := readUnskippable(t, &model.RevisionError{Err: model.ErrCompacted})
	require.Equal(t, 10, h.steps)
}

func TestAFailedSkipIsReported(t *testing.T) {
	h := &unskippable{past: past{revision: 10, oldest: 1}, skipErr: errors.New("unreadable")}
	w, err := watch.NewHub(h).Watch(model.WatchOptions{Revision: 1}, func() {})
	require.NoError(t, err)
	defer w.Close()
	_, _, err = w.Next()
	require.ErrorIs(t, err, h.skipErr)
}
