package main

import (
	"time"

	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func init() {
	newResults = map[string]error{"snoozed": stream.Snooze(time.Second), "rejected": stream.ErrPermanent}
}
