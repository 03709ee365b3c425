package observe

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// maxBacklog is the size in bytes of the unwritten lines at which audited requests are refused.
	maxBacklog = 4 << 20
	// maxDeleteBacklog replaces maxBacklog for requests that free disk space, which the file may be waiting for.
	maxDeleteBacklog = 2 * maxBacklog
	// maxDenials is the number of denied requests that are recorded in one window.
	maxDenials = 100
	// syncInterval is how often the file is flushed, and a failed write is repeated.
	syncInterval = time.Second
	// closeTimeout is how long Close waits for running requests and for the file.
	closeTimeout = 5 * time.Second
)

var errAuditBehind = fmt.Errorf("the audit log can't be written fast enough, or not at all: %w", node.ErrBusy)

// AuditLog appends JSON lines to a file. Requests queue their lines and never wait for the file. It
// is safe for concurrent use.
type AuditLog struct {
	node string
	log  *slog.Logger
	open func() (auditFile, error)
	// wake has a token when the writer has work. done is closed when the writer has returned.
	wake, done chan struct{}

	mu sync.Mutex
	// queue has the lines that the writer has not taken. backlog counts those bytes, and the ones
	// that it has taken and not written.
	queue   []byte
	backlog int
	seq     uint64
	denials window
	// running counts the admitted requests that have not ended.
	running int
	// next is a file that the writer has not switched to yet.
	next auditFile
	// started: there is a writer. closing: no request is admitted. stopped: the last line is queued.
	// abandoned: Close no longer waits for the writer.
	started, closing, stopped, abandoned bool
	// closeErr is the error of a flush after the last line was queued. It is final once done is closed.
	closeErr error
}

// NewAuditLog returns the audit log of a node. It keeps its lines in memory until Start.
func NewAuditLog(path, node string, log *slog.Logger) *AuditLog {
	a := &AuditLog{node: node, log: log, wake: make(chan struct{}, 1), done: make(chan struct{})}
	a.open = func() (auditFile, error) { return openAuditFile(path) }
	a.denials.limit = maxDenials
	a.add(a.encode(&auditLine{Event: "start"}))
	return a
}

// Start opens the file and starts the writer, which Close stops. Call it once.
func (a *AuditLog) Start() error {
	file, err := a.open()
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.started, a.next = true, file
	go (&auditWriter{log: a}).run()
	return nil
}

// Reopen opens the path again, and writes all further lines there. If it fails, the old file stays
// in use. Before Start and after Close it does nothing.
func (a *AuditLog) Reopen() error {
	a.mu.Lock()
	inUse := a.started && !a.closing
	a.mu.Unlock()
	if !inUse {
		return nil
	}
	file, err := a.open()
	if err != nil {
		return err
	}
	a.mu.Lock()
	if !a.closing {
		file, a.next = a.next, file
		a.notify()
	}
	a.mu.Unlock()
	if file != nil {
		return file.Close()
	}
	return nil
}

// Close waits for the admitted requests, and writes and flushes all lines. It fails if the flush
// fails, or after closeTimeout. After a timeout, the writer returns when its system call does.
func (a *AuditLog) Close() error {
	a.mu.Lock()
	started := a.started
	a.closing = true
	a.mu.Unlock()
	if !started {
		return nil
	}
	a.notify()
	select {
	case <-a.done:
		return a.closeErr
	case <-time.After(closeTimeout):
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.abandoned = true
	a.notify()
	a.log.Error("the audit log is incomplete", "unwritten_bytes", a.backlog, "last_seq", a.seq, "requests", a.running)
	return errors.New("kv: the last lines of the audit log could not be written")
}

func (a *AuditLog) notify() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// admit reserves a line for a request, which must call record.
func (a *AuditLog) admit(limit int) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.closing:
		return node.ErrClosed
	case a.backlog >= limit:
		return errAuditBehind
	}
	a.running++
	return nil
}

// isBehind reports whether only requests that free disk space are admitted.
func (a *AuditLog) isBehind() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.backlog >= maxBacklog
}

// auditLine is a line of the file, without its sequence number.
type auditLine struct {
	Time     string         `json:"time"`
	Node     string         `json:"node"`
	Event    string         `json:"event"`
	Port     string         `json:"port,omitempty"`
	User     string         `json:"user,omitempty"`
	Address  string         `json:"address,omitempty"`
	Group    string         `json:"group,omitempty"`
	Op       string         `json:"op,omitempty"`
	Outcome  string         `json:"outcome,omitempty"`
	Revision model.Revision `json:"revision,omitempty"`
	Changes  []Change       `json:"changes,omitempty"`
	What     string         `json:"what,omitempty"`
	Count    int            `json:"count,omitempty"`
}

// record queues the line of a request, unless that has changed nothing and was not denied.
func (a *AuditLog) record(r *Report, e *Effects, admitted bool) {
	var outcome rpc.Code
	var line []byte
	changed := e.uncertain || (e.done && (len(e.Changes) > 0 || e.What != ""))
	switch {
	case e.uncertain:
		outcome = rpc.CodeUncertain
	case !changed:
		outcome = r.Code
	}
	if changed || outcome == rpc.CodeDenied {
		line = a.encode(&auditLine{Event: "request", Port: r.Port, User: printable(r.User), Address: r.Address,
			Group: r.Group, Op: r.Op, Outcome: outcome.String(), Revision: e.Revision,
			Changes: e.Changes, What: printable(e.What)})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case line == nil:
	case changed:
		a.add(line)
	case a.backlog >= maxBacklog/2: // Denials must not get the requests of others refused.
		a.denials.omitted++
	case a.denials.admit(r.End):
		a.add(line)
	}
	if admitted {
		a.running--
	}
	a.notify()
}

// encode returns a line without its opening brace.
func (a *AuditLog) encode(l *auditLine) []byte {
	l.Time, l.Node = time.Now().UTC().Format("2006-01-02T15:04:05.000000Z"), printable(a.node)
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(l) // Strings and numbers can't fail.
	return out.Bytes()[1:]
}

// add numbers a line and queues it. REQUIRES: mu.
func (a *AuditLog) add(line []byte) {
	if a.stopped {
		return
	}
	before := len(a.queue)
	a.seq++
	a.queue = strconv.AppendUint(append(a.queue, `{"seq":`...), a.seq, 10)
	a.queue = append(append(a.queue, ','), line...)
	a.backlog += len(a.queue) - before
}
