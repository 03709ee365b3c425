package tickmark

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"
)

// Header is the header's name.
const Header = "@ledgerkv/tick"

// Value returns the header's value for a message. job identifies the periodic job, and has no space.
func Value(job string, tick time.Time, stream string, body []byte) string {
	return Sealed(job+"@"+tick.UTC().Format(time.RFC3339Nano), stream, body)
}

// Sealed returns the header's value that gives a message an identity.
func Sealed(identity, stream string, body []byte) string { return identity + " " + seal(stream, body) }

// Identity returns the part of an idempotency key that tells a message from the others of its stream, and a consumer
// from the other readers. consumer may be empty.
//
// A header counts only for its own stream and body: a handler may copy a tick's headers to the jobs that it appends,
// and each needs a key of its own.
func Identity[H ~struct{ Name, Value string }](
	stream string, headers []H, body []byte, revision, offset uint64, at time.Time, consumer string,
) string {
	identity := fmt.Sprintf("%d\x00%d\x00%d", revision, offset, at.UnixNano())
	for _, h := range headers {
		h := struct{ Name, Value string }(h)
		if h.Name != Header {
			continue
		}
		if tick, ok := strings.CutSuffix(h.Value, Sealed("", stream, body)); ok {
			identity = tick
			break
		}
	}
	if consumer != "" {
		identity += "\x00" + consumer
	}
	return identity
}

func seal(stream string, body []byte) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s", stream, body))
	return fmt.Sprintf("%x", sum[:8])
}
