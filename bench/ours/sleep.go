package ours

import (
	"time"

	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// setSleepAfter has a file of its own, which bench/build-baseline replaces for a library without that option.
func setSleepAfter(opts *stream.WorkOptions, after time.Duration) error {
	opts.SleepAfter = after
	return nil
}
