package model

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/internal/tickmark"
)

// IdempotencyKey returns 32 hexadecimal digits that identify a message for its Consumer. Send them with a request to
// another system, so that it can recognize a repetition. Add a suffix if a message causes several requests.
//
// The key is the same in every attempt, also after a failover, a resend of a dead letter, or a restore under the
// store's own name. It differs between consumers, and between stores, and so in a copy under another name. It also
// differs for a new message at an offset that a restore has freed. Stores of the same name in different clusters get
// the same key only for the same stream, revision and offset, appended in the same nanosecond.
//
// A periodic job's tick also keeps its key if a restore under the store's own name makes the job append it again.
// A cluster that was restored from another, as in a rehearsal, therefore has the same keys for the same later ticks.
func (m Message) IdempotencyKey() string {
	// Other systems remember these keys, so no release may change a formula. It has the store's name because a
	// restore changes the IDs of the store and the cluster. The time tells apart the stores that have the same name.
	identity := tickmark.Identity(m.Stream, m.Headers, m.Body, uint64(m.Revision), m.Offset, m.Time, m.Consumer)
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s", m.Store, m.Stream, identity))
	return hex.EncodeToString(sum[:16])
}
