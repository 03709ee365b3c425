package rpc

import (
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// Each host may cause up to maxWarnings different warnings per warnInterval.
	maxWarnings  = 10
	warnInterval = time.Minute
	// maxWarned bounds the hosts that are remembered. At the limit, new hosts cause no warnings
	// until old ones expire.
	maxWarned = 1024
)

// Warnings limits the warnings about each host, so that no client can fill the log. The zero value
// is ready to use.
type Warnings struct {
	mu    sync.Mutex
	hosts map[string]warned
}

// warned has the warnings logged about a host in the warnInterval that began at since.
type warned struct {
	since time.Time
	texts []uint32 // checksums, because the client controls the length of a text
}

// due reports whether a warning about a host should be logged now, and if so records it.
func (w *Warnings) due(host, text string, now time.Time) bool {
	sum := crc32.ChecksumIEEE([]byte(text))
	over := func(_ string, h warned) bool { return now.Sub(h.since) >= warnInterval }
	w.mu.Lock()
	defer w.mu.Unlock()
	h, known := w.hosts[host]
	if !known && len(w.hosts) >= maxWarned {
		maps.DeleteFunc(w.hosts, over)
		if len(w.hosts) >= maxWarned {
			return false
		}
	}
	if !known || over(host, h) {
		h = warned{since: now}
	}
	if len(h.texts) == maxWarnings || slices.Contains(h.texts, sum) {
		return false
	}
	if w.hosts == nil {
		w.hosts = map[string]warned{}
	}
	h.texts = append(h.texts, sum)
	w.hosts[host] = h
	return true
}

func (s *Server) warn(conn net.Conn, message string, attrs ...any) {
	s.warned.Warn(s.opts.Log, conn.RemoteAddr().String(), message, attrs...)
}

// Warn logs a warning about the client at an address. It logs at debug level instead if the host
// recently caused a warning with the same message and "reason" attribute, or too many others.
func (w *Warnings) Warn(log *slog.Logger, address, message string, attrs ...any) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	text := message
	for i := 0; i+1 < len(attrs); i += 2 {
		if attrs[i] == "reason" {
			text += fmt.Sprint(attrs[i+1])
		}
	}
	attrs = append([]any{"address", address}, attrs...)
	if w.due(host, text, time.Now()) {
		log.Warn(message, attrs...)
	} else {
		log.Debug(message, attrs...)
	}
}
