package output

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// quietTime is how long a terminal shows nothing before an Activity fills the silence.
	quietTime = time.Second
	// redrawInterval is how often the line of an Activity is redrawn.
	redrawInterval = 250 * time.Millisecond
)

// Activity keeps a long command from being silent. While the command prints nothing on the terminal, it shows what
// the command is doing, and for how long. It prints nothing unless standard error is a terminal. It is safe for
// concurrent use.
type Activity struct {
	began time.Time
	text  atomic.Pointer[string]
	stop  chan struct{}
	loop  sync.WaitGroup

	// screen is held while the terminal is written. It guards line and midLine.
	screen sync.Mutex
	line   *ProgressLine
	// midLine is true if the output on the terminal ends in a part of a line, which a redraw would erase.
	midLine bool

	// mu is never held during a write, which can block for any time.
	mu sync.Mutex
	// writing counts the writes under way. changed is when one last began or ended.
	writing int
	changed time.Time
	// blocked is the time spent in writes until changed.
	blocked time.Duration
	// due is when the line may be shown.
	due time.Time
}

// StartActivity replaces a command's standard output and standard error with writers that erase the line before they
// print. text is shown until Set is called. The caller must call Stop.
func StartActivity(stdout, stderr *io.Writer, text string) *Activity {
	now := time.Now()
	a := &Activity{began: now, due: now.Add(quietTime), stop: make(chan struct{}), line: NewProgressLine(*stderr, "")}
	a.Set(text)
	if IsTerminal(*stderr) {
		a.loop.Go(a.run)
	}
	*stdout = a.wrap(*stdout, true)
	*stderr = a.wrap(*stderr, false)
	return a
}

// Set says how far the command has come. It never blocks.
func (a *Activity) Set(text string) { a.text.Store(&text) }

// Busy returns for how long the command has run, without the time that it has waited for the readers of its output.
func (a *Activity) Busy() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.writing > 0 {
		return a.changed.Sub(a.began) - a.blocked
	}
	return time.Since(a.began) - a.blocked
}

// Stop erases the line for good.
func (a *Activity) Stop() {
	close(a.stop)
	a.loop.Wait()
}

func (a *Activity) run() {
	ticker := time.NewTicker(redrawInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			a.redraw()
		case <-a.stop:
			a.screen.Lock()
			defer a.screen.Unlock()
			a.line.Clear()
			return
		}
	}
}

func (a *Activity) redraw() {
	a.screen.Lock()
	defer a.screen.Unlock()
	if a.midLine || !a.isDue() {
		return
	}
	a.line.shown = true // The command may have left a ProgressLine of its own there.
	a.line.Show(fmt.Sprintf("%s (%v)", *a.text.Load(), time.Since(a.began).Truncate(time.Second)))
}

func (a *Activity) isDue() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	// A reader that pauses is probably a pager, which has the screen.
	paused := a.writing > 0 && time.Since(a.changed) >= quietTime
	return !paused && !time.Now().Before(a.due)
}

func (a *Activity) beginWrite() {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if a.writing > 0 {
		a.blocked += now.Sub(a.changed)
	}
	a.writing++
	a.changed = now
}

func (a *Activity) endWrite(onScreen bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if onScreen {
		a.due = now.Add(quietTime)
	} else if now.Sub(a.changed) >= quietTime {
		a.due = now.Add(2 * quietTime) // long enough to see whether the pager pauses again
	}
	a.blocked += now.Sub(a.changed)
	a.writing--
	a.changed = now
}

func (a *Activity) wrap(w io.Writer, isOutput bool) io.Writer {
	wrapped := &activityWriter{a: a, w: Unescaped(w), onScreen: IsTerminal(w), isOutput: isOutput}
	if wrapped.onScreen {
		return &Terminal{File: wrapped}
	}
	return wrapped
}

// activityWriter is a stream of a command that has an Activity.
type activityWriter struct {
	a                  *Activity
	w                  io.Writer
	onScreen, isOutput bool
}

// Write erases the line if it is in the way, and writes p.
func (w *activityWriter) Write(p []byte) (int, error) {
	w.a.beginWrite()
	if !w.onScreen {
		defer w.a.endWrite(false)
		return w.w.Write(p)
	}
	w.a.screen.Lock()
	defer w.a.screen.Unlock()
	defer w.a.endWrite(true)
	w.a.line.Clear()
	if w.isOutput && len(p) > 0 {
		w.a.midLine = p[len(p)-1] != '\n'
	}
	return w.w.Write(p)
}
