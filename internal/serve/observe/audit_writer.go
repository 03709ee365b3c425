package observe

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// auditFile is the file of an audit log. Tests replace it.
type auditFile interface {
	io.WriteCloser
	Sync() error
	// Torn reports whether the file ends within a line.
	Torn() bool
}

// osAuditFile is a regular file, a pipe or a device.
type osAuditFile struct {
	*os.File
	regular bool
}

func openAuditFile(path string) (auditFile, error) {
	file, err := fs.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE)
	if err != nil {
		return nil, fmt.Errorf("kv: opening the audit log: %w", err)
	}
	info, err := file.Stat()
	return osAuditFile{file, err != nil || info.Mode().IsRegular()}, nil
}

func (f osAuditFile) Sync() error {
	if !f.regular {
		return nil
	}
	return f.File.Sync()
}

func (f osAuditFile) Torn() bool {
	info, err := f.Stat()
	if !f.regular || err != nil || info.Size() == 0 {
		return false
	}
	var last [1]byte
	_, err = f.ReadAt(last[:], info.Size()-1)
	return err != nil || last[0] != '\n'
}

// auditWriter is the state of the goroutine that writes an audit log.
type auditWriter struct {
	log  *AuditLog
	file auditFile
	// lines were taken from the queue. Their first written bytes, less than one line, are already
	// in the file.
	lines   []byte
	written int
	// torn: the file ends with a part of a line that will not be continued.
	torn bool
	// dirty: the file has lines that are not flushed. failing: the last write has failed.
	dirty, failing bool
}

func (w *auditWriter) run() {
	defer close(w.log.done)
	for due := time.After(syncInterval); ; {
		tick, wasFailing := false, w.failing
		select {
		case <-w.log.wake:
		case <-due:
			tick, due = true, nil
		}
		next, stopped, abandoned := w.take(tick)
		if next != nil {
			w.closeFile()
			w.file, w.torn, w.written = next, next.Torn(), 0
		}
		if !abandoned && (!w.failing || tick || next != nil) {
			w.write()
		}
		if abandoned || (stopped && len(w.lines) == 0) {
			w.closeFile()
			return
		}
		if tick {
			w.sync()
		}
		if due == nil && (!tick || wasFailing || w.failing || w.dirty) { // An idle log has no timer.
			due = time.After(syncInterval)
		}
	}
}

// take moves the queued lines to the writer. At a tick it adds the number of omitted denials.
func (w *auditWriter) take(tick bool) (next auditFile, stopped, abandoned bool) {
	a := w.log
	a.mu.Lock()
	defer a.mu.Unlock()
	stop := a.closing && a.running == 0
	if a.denials.omitted > 0 && (stop || (tick && !w.failing)) {
		a.add(a.encode(&auditLine{Event: "denials_omitted", Count: a.denials.takeOmitted()}))
	}
	if stop {
		a.add(a.encode(&auditLine{Event: "stop"}))
		a.stopped = true
	}
	w.lines, a.queue = append(w.lines, a.queue...), a.queue[:0]
	next, a.next = a.next, nil
	return next, a.stopped, a.abandoned
}

// write writes the lines, and keeps those that could not be written.
func (w *auditWriter) write() {
	if len(w.lines) == 0 {
		return
	}
	var err error
	if w.torn {
		_, err = w.file.Write([]byte{'\n'})
		w.torn = err != nil
	}
	if err == nil {
		var n int
		n, err = w.file.Write(w.lines[w.written:])
		w.written, w.dirty = w.written+n, true
	}
	whole := bytes.LastIndexByte(w.lines[:w.written], '\n') + 1
	w.lines, w.written = append(w.lines[:0], w.lines[whole:]...), w.written-whole
	a := w.log
	a.mu.Lock()
	a.backlog -= whole
	a.mu.Unlock()
	switch {
	case err != nil && !w.failing:
		a.log.Error("the audit log can't be written; changes are refused once its queue is full", "err", err)
	case err == nil && w.failing:
		a.log.Info("the audit log is written again")
	}
	w.failing = err != nil
}

// sync flushes the file. After a failure the system may have dropped lines, so it adds a line that
// says so. After the last line, it makes Close fail instead.
func (w *auditWriter) sync() {
	if !w.dirty {
		return
	}
	w.dirty = false
	if err := w.file.Sync(); err != nil {
		a := w.log
		a.log.Error("the audit log could not be flushed; its last lines may be lost", "err", err)
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.stopped {
			a.closeErr = fmt.Errorf("kv: the last lines of the audit log could not be flushed: %w", err)
		} else if !w.failing {
			a.add(a.encode(&auditLine{Event: "flush_failed"}))
			w.dirty = true // so that another tick writes that line
		}
	}
}

func (w *auditWriter) closeFile() {
	if w.file != nil {
		w.sync()
		_ = w.file.Close() // sync has already reported any error
	}
}
