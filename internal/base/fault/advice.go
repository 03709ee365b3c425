package fault

import (
	"regexp"
	"time"
)

// A last resort is advice that gives up data or a member, such as to empty a directory or to recover a cluster. A
// message words it as one clause that supposes a loss: "; if it is lost, ..." or "; if it is gone for good, ...".
// The steps of a normal start look like such a loss for a moment, and the advice would then do harm.

// LastResortDelay is how long a node that starts, joins or restores must have made no progress before it advises a
// last resort.
const LastResortDelay = time.Minute

var lastResort = regexp.MustCompile(`; if [^;,\n]*\b(lost|gone)\b[^;\n]*`)

// WithoutLastResort returns a message without its last resorts. It works on the text because that may come from
// another node, of any release.
func WithoutLastResort(message string) string { return lastResort.ReplaceAllString(message, "") }
