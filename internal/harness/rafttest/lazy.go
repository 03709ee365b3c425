package rafttest

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

// tickLazily ticks a core. On every second call it also checks Deadline: an earlier Tick must
// neither produce an output nor bring the deadline forward, as callers skip such Ticks. It doesn't
// check each time, because HasOutput has a side effect: it prepares the next output.
func tickLazily(core Core, now raft.Monotonic) error {
	lazy, ok := core.(interface{ Deadline() raft.Monotonic })
	if !ok || now/raft.Monotonic(tick)%2 == 0 {
		core.Tick(now)
		return nil
	}
	had := core.HasOutput()
	due := lazy.Deadline()
	core.Tick(now)
	if now >= due {
		return nil
	}
	if !had && core.HasOutput() {
		return fmt.Errorf("a Tick at %d gave an output, and the Deadline before it was %d: %+v",
			now, due, core.Status())
	}
	if after := lazy.Deadline(); after < due {
		return fmt.Errorf("a Tick at %d brought the Deadline forward from %d to %d: %+v",
			now, due, after, core.Status())
	}
	return nil
}
