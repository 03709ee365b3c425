package main

import (
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"text/tabwriter"
	"time"
)

// result is what the service's users saw during a step.
type result struct {
	Step     string        `json:"step"`
	Duration time.Duration `json:"duration_ns"`
	// Pause is the longest time without an acknowledgement from any replica.
	Pause          time.Duration `json:"longest_pause_ns"`
	SlowestRequest time.Duration `json:"slowest_request_ns"`
	SlowestStop    time.Duration `json:"slowest_stop_ns"`
	Acknowledged   int           `json:"acknowledged"`
	Failed         int           `json:"failed"`
	// Unready counts the times that a ready replica failed a probe.
	Unready int `json:"unready"`
	// Jobs and Ticks count those that were finished. Moved counts the long jobs that went to another replica.
	Jobs  int `json:"jobs"`
	Moved int `json:"moved_long_jobs"`
	Ticks int `json:"ticks"`

	firstFailure error
}

// meter collects the result of the current step. It is safe for concurrent use.
type meter struct {
	mu      sync.Mutex
	current result
	// lastWrite is the time of the last acknowledgement, or began if there was none.
	began, lastWrite time.Time
}

func (m *meter) begin(step string, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current = result{Step: step}
	m.began = now
	m.lastWrite = now
}

// read returns the result so far. A pause that has not ended counts too.
func (m *meter) read(now time.Time) result {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.current
	r.Duration = now.Sub(m.began)
	r.Pause = max(r.Pause, now.Sub(m.lastWrite))
	return r
}

func (m *meter) acknowledged(sent, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.Acknowledged++
	m.current.SlowestRequest = max(m.current.SlowestRequest, now.Sub(sent))
	if now.After(m.lastWrite) {
		m.current.Pause = max(m.current.Pause, now.Sub(m.lastWrite))
		m.lastWrite = now
	}
}

func (m *meter) failed(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.Failed++
	if m.current.firstFailure == nil {
		m.current.firstFailure = err
	}
}

func (m *meter) unready() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.Unready++
}

func (m *meter) stopped(took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.SlowestStop = max(m.current.SlowestStop, took)
}

func (m *meter) worked(jobs, moved, ticks int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.Jobs = jobs
	m.current.Moved = moved
	m.current.Ticks = ticks
}

// report is the outcome of a run. If Error is set, the last step has failed.
type report struct {
	Steps []result `json:"steps"`
	Error string   `json:"error,omitempty"`
}

func (r report) write(w io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(r)
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "STEP\tTIME\tLONGEST PAUSE\tSLOWEST REQUEST\tSLOWEST STOP\tACKNOWLEDGED\tFAILED\tUNREADY"+
		"\tJOBS\tMOVED\tTICKS")
	for _, s := range r.Steps {
		stop := "-"
		if s.SlowestStop > 0 {
			stop = seconds(s.SlowestStop)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\n",
			s.Step, seconds(s.Duration), seconds(s.Pause),
			seconds(s.SlowestRequest), stop, s.Acknowledged, s.Failed, s.Unready, s.Jobs, s.Moved, s.Ticks)
	}
	return table.Flush()
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }
