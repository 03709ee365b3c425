package kvop

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// WatchBounds returns the interval [from, to) that a watch selects. If there is no upper bound, to is nil.
func WatchBounds(o model.WatchOptions) (from, to []byte) { return watchedKeys(o).Bounds() }

func watchedKeys(o model.WatchOptions) model.RangeOptions {
	return model.RangeOptions{Prefix: o.Prefix, From: o.From, To: o.To}
}

// ValidateWatch returns an *InvalidError if the options are invalid.
func ValidateWatch(o model.WatchOptions) error {
	if o.Initial && o.Revision != model.Latest {
		return &model.InvalidError{Field: "revision",
			Problem: fmt.Sprintf("expected 0 with Initial, found %d", o.Revision)}
	}
	return watchedKeys(o).Validate()
}
