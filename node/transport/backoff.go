package transport

import (
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// backoff is the wait between attempts. It doubles each time and is jittered between half and all
// of it, so that nodes that were disconnected together don't all reconnect together.
type backoff struct {
	least, most time.Duration
	next        time.Duration
}

func (b *backoff) reset() { b.next = 0 }

func (b *backoff) delay() time.Duration {
	b.next = clock.Backoff{First: b.least, Max: b.most}.After(b.next)
	return b.next - rand.N(b.next/2+1)
}
