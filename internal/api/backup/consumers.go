package backup

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// restartTimeout limits restartLeading after a restore has failed.
const restartTimeout = 2 * time.Second

// checkEmpty returns ErrNotEmpty if a store has keys other than those of consumers.
func checkEmpty(ctx context.Context, store Store) error {
	for _, span := range consumerkeys.Others() {
		there, err := store.Range(ctx, model.RangeOptions{From: span.From, To: span.To, Limit: 1, KeysOnly: true})
		if err != nil {
			return err
		}
		if len(there.Items) > 0 {
			return ErrNotEmpty
		}
	}
	return nil
}

// restartLeading cancels and fences the function of kv.Store.WhileLeading, which then starts again. Otherwise it would
// keep a token from before the raise, and overwrite restored keys from the state that it has loaded earlier.
func (r *restore) restartLeading(ctx context.Context) error {
	err := r.step(ctx, func(ctx context.Context) error {
		return once.RetryUncertain(ctx, func() error {
			_, err := r.store.Delete(ctx, []byte(consumerkeys.Leading))
			return err
		})
	})
	if err != nil && r.opts.Refused(err) { // The caller may have rights on the file's keys only.
		return nil
	}
	return err
}

// restartLeadingAfter is restartLeading once the keys are written, or their writes have failed with cause.
func (r *restore) restartLeadingAfter(ctx context.Context, cause error) error {
	if cause == nil {
		return r.restartLeading(ctx)
	}
	ctx, cancel := once.Cleanup(ctx, restartTimeout)
	defer cancel()
	_ = r.restartLeading(ctx) // Some keys may have been restored. If this fails too, the repeated restore does it.
	return cause
}

// findLostConsumers sets r.lost and r.result.ParkedOmitted.
func (r *restore) findLostConsumers(ctx context.Context, all *survey) error {
	if all.isExport() && all.consumerKeys == all.items {
		return nil
	}
	r.lost = consumerkeys.Lost{}
	for _, record := range all.consumers {
		err := r.step(ctx, func(ctx context.Context) error {
			past := model.Item{Key: record.key, Value: record.value}
			omitted, err := all.parked.WithoutStream(ctx, r.store, past)
			if err != nil {
				return err
			}
			r.result.ParkedOmitted += omitted
			return r.lost.Consider(ctx, r.store, past)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// omitsConsumerKey reports whether an item belongs to a consumer that is not restored.
func (r *restore) omitsConsumerKey(item *readItem) bool {
	return r.lost != nil && consumerkeys.Has(item.key) && !r.lost.Needs(item.key, item.lease)
}
