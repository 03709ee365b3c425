package importer

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestFollowCopiesALeaseThatWasGrantedJustBeforeItEnds(t *testing.T) {
	source, dial := openSource(t)
	target := openWithPort(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var lease kv.LeaseID
	opts := new(report).options()
	opts.Reached = func(int64) {
		var err error
		lease, err = source.Store(0).Grant(ctx, time.Hour)
		assert.NoError(t, err)
		interrupt()
	}
	_, err := Follow(ctx, dial("root"), target.Client(), opts)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, target.Store(0).KeepAlive(t.Context(), lease))
}

func TestFollowReportsThatItEndedBehindEtcd(t *testing.T) {
	source, dial := openSource(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	opts := new(report).options()
	opts.Reached = func(int64) {
		interrupt()
		_, err := source.Store(0).Put(t.Context(), []byte("late"), nil)
		assert.NoError(t, err)
	}
	_, err := Follow(ctx, dial("root"), openWithPort(t).Client(), opts)
	require.ErrorIs(t, err, ErrIncomplete)
	require.ErrorIs(t, err, context.Canceled)
}
