package server

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net/http"
	"os"
	"strings"
)

// metricsTokenVariable holds a bearer token that opens /metrics and nothing else. It is not an
// option, so that nothing saves or prints it.
const metricsTokenVariable = "LEDGERKV_METRICS_TOKEN"

// The limits of the token's length (docs/reference/limits.md, "Ports").
const minMetricsToken, maxMetricsToken = 16, 1024

// metricsToken is the hash of the token. The zero value matches no request.
type metricsToken [sha256.Size]byte

// readMetricsToken reads the environment. Its error does not show the token.
func readMetricsToken() (metricsToken, error) {
	text := strings.TrimSpace(os.Getenv(metricsTokenVariable))
	if text == "" {
		return metricsToken{}, nil
	}
	unfit := strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' || c > '~' })
	if unfit || len(text) < minMetricsToken || len(text) > maxMetricsToken {
		return metricsToken{}, fmt.Errorf("$%s: expected %d to %d printable ASCII characters without spaces; "+
			"ledgerkv secret prints a suitable value", metricsTokenVariable, minMetricsToken, maxMetricsToken)
	}
	return sha256.Sum256([]byte(text)), nil
}

// matches reports whether a request has the token.
func (t metricsToken) matches(r *http.Request) bool {
	given := sha256.Sum256([]byte(bearerToken(r)))
	return subtle.ConstantTimeCompare(t[:], given[:]) == 1
}
