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
	return job + "@" + tick.UTC().Format(time.RFC3339Nano) + " " + seal(stream, body)
}

// Parse returns the job and the tick in a header's value, as one string. ok is false if the value was made for another
// stream or body: a handler may copy a tick's headers to the jobs that it appends, and each needs a key of its own.
func Parse(value, stream string, body []byte) (tick string, ok bool) {
	return strings.CutSuffix(value, " "+seal(stream, body))
}

func seal(stream string, body []byte) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s", stream, body))
	return fmt.Sprintf("%x", sum[:8])
}
