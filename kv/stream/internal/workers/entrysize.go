package workers

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// smallestEntry fits into the log of every store.
	smallestEntry = 15 << 10
	// probePause is how long a scheduler waits after a refused probe.
	probePause = time.Minute
)

// maxClaims limits the claims of all executors. Ending a claim rewrites its list together with other keys,
// so a list that only just fits into an entry could never shrink.
func (t *term) maxClaims() int {
	return max(32, min(t.entryBytes/4, t.maxBytes/2)/claimBytes)
}

// probeEntrySize tries a larger entry, which changes nothing, and reports whether the store has accepted it.
func (t *term) probeEntrySize(ctx context.Context) bool {
	size := 4 * t.entryBytes
	if size > t.maxBytes || time.Now().Before(t.probeAfter) {
		return false
	}
	key := t.Keys.key(stateName)
	impossible := model.If(model.Version(key).Equals(0), model.Version(key).Equals(1))
	if _, err := t.DB.Txn(ctx, impossible.Then(model.Put(key, make([]byte, size)))); err != nil {
		t.probeAfter = time.Now().Add(probePause)
		return false
	}
	t.entryBytes = size
	return true
}
