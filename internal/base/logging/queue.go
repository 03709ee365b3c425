package logging

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxBytes bounds the queue. Each line counts as its text plus lineCost, so there are at most
	// 8192 lines.
	maxBytes = 4 << 20
	lineCost = 512
	// flushWait is how long flush waits for a stuck handler, and flushMax for a slow one. Both add
	// to the other timeouts of a clean shutdown.
	flushWait = 2 * time.Second
	flushMax  = 10 * time.Second
)

// dropped counts the lost lines of all queues in the process.
var dropped atomic.Uint64

// Dropped returns how many lines this process has lost because handlers were too slow or failed.
func Dropped() uint64 { return dropped.Load() }

// queue holds the lines for one handler, and for the handlers derived from it.
type queue struct {
	// root writes the queue's own lines.
	root *handler

	mu    sync.Mutex
	lines []line
	// bytes counts what is in lines and what the writer has taken and not written yet.
	bytes int
	// missing is how many lines were dropped since that was last logged.
	missing int
	// writing is true while a goroutine runs write.
	writing bool
	// written counts the lines that were handed over.
	written uint64
	// stuck is true if a flush has given up, and no line was written since.
	stuck bool
	// idle is closed when the writer ends. It is nil while no flush waits for that.
	idle chan struct{}
}

// line is a record on its way to the handler that it was logged to.
type line struct {
	to     *handler
	ctx    context.Context
	record slog.Record
	bytes  int
}

// queueLimit returns how full the queue may be for a line of this level to be accepted. Errors are rare
// and matter most, so the last quarter is reserved for them, and the quarter before it for errors
// and warnings.
func queueLimit(level slog.Level) int {
	switch {
	case level >= slog.LevelError:
		return maxBytes
	case level >= slog.LevelWarn:
		return maxBytes / 4 * 3
	}
	return maxBytes / 2
}

// push queues a line, or counts it as dropped. It never waits for the handler.
func (q *queue) push(l line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes > 0 && q.bytes+l.bytes > queueLimit(l.record.Level) {
		if !l.to.refuses(l.record.Level) {
			q.missing++
			dropped.Add(1)
		}
		return
	}
	q.lines = append(q.lines, l)
	q.bytes += l.bytes
	if !q.writing {
		q.writing = true
		go q.write()
	}
}

// write hands lines to their handlers until there are none.
func (q *queue) write() {
	for {
		lines, missing, more := q.take()
		if !more {
			return
		}
		for i := range lines {
			lines[i].write()
			q.wrote(lines[i].bytes)
			lines[i] = line{}
		}
		if missing > 0 {
			r := slog.NewRecord(time.Now(), slog.LevelWarn,
				"log lines are missing here: they were dropped, as the log output was too slow", 0)
			r.AddAttrs(slog.Int("lines", missing))
			(&line{to: q.root, ctx: context.Background(), record: r}).write()
		}
	}
}

// take returns the queued lines, and how many were dropped meanwhile. If nothing is left, more is
// false and the writer ends.
func (q *queue) take() (lines []line, missing int, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines, missing = q.lines, q.missing
	q.lines, q.missing = nil, 0
	if more = len(lines) > 0 || missing > 0; !more {
		q.writing, q.stuck = false, false
		if q.idle != nil {
			close(q.idle)
			q.idle = nil
		}
	}
	return lines, missing, more
}

// wrote releases the queue space of a written line.
func (q *queue) wrote(bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= bytes
	q.written++
	q.stuck = false
}

// flush waits until everything is written. It gives up after flushWait without progress, or after
// flushMax in total. If a flush has given up and nothing was written since, the next one doesn't
// wait.
func (q *queue) flush() {
	end := time.Now().Add(flushMax)
	for seen := ^uint64(0); ; {
		q.mu.Lock()
		if q.writing && (q.written == seen || time.Now().After(end)) {
			q.stuck = true
		}
		if !q.writing || q.stuck {
			q.mu.Unlock()
			return
		}
		if q.idle == nil {
			q.idle = make(chan struct{})
		}
		idle := q.idle
		seen = q.written
		q.mu.Unlock()
		select {
		case <-idle:
			return
		case <-time.After(flushWait):
		}
	}
}
