package paging_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// fetchSlowly fetches 1 MiB from 33 ready cursors. The nth read takes a second, and returns the result of read.
func fetchSlowly(read func(n int32) (bytes int, err error)) ([]model.StreamFetch, error) {
	ready := make([]int, 33)
	for i := range ready {
		ready[i] = i
	}
	opts := model.StreamWaitOptions{Cursors: make([]model.StreamCursor, len(ready)), MaxBytes: 1 << 20}
	var reads atomic.Int32
	return paging.Fetch(opts, ready, func(string, model.StreamReadOptions, bool) (model.StreamPage, error) {
		bytes, err := read(reads.Add(1))
		time.Sleep(time.Second)
		if err != nil {
			return model.StreamPage{}, err
		}
		return model.StreamPage{Messages: []model.Message{{Body: make([]byte, bytes)}}}, nil
	})
}

func TestTheReadsOfAFetchOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		fetched, err := fetchSlowly(func(int32) (int, error) { return 100, nil })
		require.NoError(t, err)
		require.Len(t, fetched, 33)
		require.Equal(t, 5*time.Second, time.Since(began))
	})
}

func TestOverlappingReadsExceedTheBudgetByOneMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fetched, err := fetchSlowly(func(n int32) (int, error) {
			if n == 1 {
				return 100, nil
			}
			return 2 << 20, nil
		})
		require.NoError(t, err)
		require.Len(t, fetched, 2)
	})
}

func TestALatePageIsCutToWhatOthersHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := model.StreamWaitOptions{Cursors: make([]model.StreamCursor, 3), MaxBytes: 3000}
		ofSize := func(n int) model.Message { return model.Message{Body: make([]byte, n-kvlimit.ItemOverheadBytes)} }
		var reads atomic.Int32
		read := func(string, model.StreamReadOptions, bool) (model.StreamPage, error) {
			n := reads.Add(1)
			time.Sleep(time.Duration(n) * time.Second)
			if n == 2 {
				return model.StreamPage{Messages: []model.Message{ofSize(1750)}}, nil
			}
			return model.StreamPage{Messages: slices.Repeat([]model.Message{ofSize(100)}, 10)}, nil
		}
		fetched, err := paging.Fetch(opts, []int{0, 1, 2}, read)
		require.NoError(t, err)
		require.Len(t, fetched[2].Messages, 3)
	})
}

func TestAFetchFailsOnlyIfItHasNothingToReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := errors.New("the disk has failed")
		_, err := fetchSlowly(func(int32) (int, error) { return 0, failure })
		require.ErrorIs(t, err, failure)

		fetched, err := fetchSlowly(func(n int32) (int, error) {
			if n == 1 {
				return 100, nil
			}
			return 0, failure
		})
		require.NoError(t, err)
		require.Len(t, fetched, 1)
	})
}
