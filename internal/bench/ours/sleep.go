package ours

import (
	"cmp"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// setSleepAfter has a file of its own, which bench/build-baseline replaces for a library without that option.
func setSleepAfter(opts *stream.WorkOptions, after time.Duration) error {
	opts.SleepAfter = cmp.Or(after, 24*time.Hour) // 0 means awake. Older releases refuse a negative value.
	return nil
}
