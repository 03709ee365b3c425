package monitor

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
)

// scrapeLog logs the errors of a request for /metrics.
type scrapeLog struct{ logger *slog.Logger }

// Println implements promhttp.Logger. It drops failed writes: a scraper that hangs up is no fault of the node, and
// promhttp reports it once for each remaining metric.
func (l scrapeLog) Println(parts ...any) {
	for _, part := range parts {
		err, _ := part.(error)
		if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "write" {
			return
		}
	}
	l.logger.Error(strings.TrimSpace(fmt.Sprintln(parts...)))
}
