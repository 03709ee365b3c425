package stream

import (
	"bytes"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A message that kills its process is found without any cost to a healthy consumer. The active
// instance keeps a marker key, which it deletes when it resigns. An instance that finds another's
// marker suspects the messages that may have been in the last batch. It handles each in a trial: alone,
// and after noting that in the record. Only a crash during a trial counts against a message.

// minCrashes is the number of crashed trials before OnFailure, whatever MaxAttempts is. A single one
// may be a coincidence, or an instance that was cut off from the store.
const minCrashes = 2

var errProcessEnded = errors.New("stream: the process ended while it was handling the message")

// takeOver writes the marker, and notes in r if the previous instance has crashed.
func (in *instance) takeOver(tx *txn.Tx, r *record) error {
	inTrial := r.Trial
	r.Trial = false
	marker, err := tx.Get(in.id.markerKey())
	if bytes.Equal(marker.Value, in.marker) {
		return nil
	}
	tx.Require(in.fence())
	tx.Put(in.id.markerKey(), in.marker)
	if errors.Is(err, model.ErrNotFound) {
		return nil
	}
	info, err := streamInfo(tx.Context(), in.db, in.id.stream)
	if err != nil || info.Next <= r.Offset {
		return err
	}
	if inTrial {
		r.Crashes++
		r.Failures++
		r.fail(errProcessEnded)
	}
	// Trials are slow. If they can only lead to a report, they wait for a second crash.
	if in.opts.OnFailure != nil || r.Interrupted {
		in.suspectBelow = min(info.Next, r.Offset+uint64(in.opts.MaxBatch))
	}
	r.Interrupted = true
	return nil
}

// suspected reports whether the next message needs a trial.
func (in *instance) suspected() bool {
	return in.record.Offset < in.suspectBelow || in.record.Crashes > 0
}

// trial is commit for one suspected message. Consumers take turns, so that one's message is not
// blamed for another's crash.
func (in *instance) trial(ctx context.Context, generation uint64, batch []Message) (int, error) {
	select {
	case in.lease.trial <- struct{}{}:
		defer workers.HoldTurn(in.lease.trial, in.patience())()
	case <-ctx.Done():
	}
	err := in.update(ctx, in.db, func(_ *txn.Tx, r *record) error {
		r.Trial = true
		return nil
	})
	if err != nil {
		return 0, err
	}
	return in.commit(ctx, generation, batch)
}
