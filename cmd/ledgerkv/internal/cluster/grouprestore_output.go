package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
)

// This file has what "group restore" prints.

// restoreResult is the output of "group restore".
type restoreResult struct {
	client.GroupInfo
	DryRun bool `json:"dry_run,omitempty"`
	// Time is the requested one, after an age or a time of today was resolved.
	Time time.Time `json:"time,omitzero"`
	// Paused is set for a copy whose jobs wait.
	Paused bool `json:"paused,omitempty"`
	// GoBack is the command that returns to the replaced state.
	GoBack string `json:"go_back,omitempty"`
	// resume is the command that ends the pause.
	resume string
}

// shownTime is a layout that --time takes.
const shownTime = "2006-01-02 15:04:05.999999999 -07:00"

func (r restoreResult) text() string {
	var b strings.Builder
	if r.DryRun {
		fmt.Fprintf(&b, "would restore the %s %s\n", groupKind(&r.GroupInfo), output.OrDash(r.Name))
	} else {
		fmt.Fprintln(&b, "restored", groupText(&r.GroupInfo))
	}
	state := r.Restored
	if !r.Time.IsZero() {
		fmt.Fprintf(&b, "  as of     %s\n", r.Time.Format(shownTime))
	}
	if r.DryRun || state.Replaced != "" {
		fmt.Fprintf(&b, "  from      %s, %s\n", output.OrDash(state.From), units.DescribeSize(state.Bytes))
		fmt.Fprintf(&b, "  up to     entry %d, written at %s\n", state.Index, state.Written.Local().Format(shownTime))
	}
	if state.Replaced != "" {
		fmt.Fprintf(&b, "  replacing %s\n", output.OrDash(state.Replaced))
	}
	if r.Paused {
		fmt.Fprintf(&b, "  jobs      paused until: %s\n", r.resume)
	}
	switch {
	case r.DryRun:
		fmt.Fprintln(&b, "nothing was changed")
	case r.GoBack != "":
		fmt.Fprintf(&b, "The replaced state stays in the archive. To return to it, run:\n  %s\n", r.GoBack)
	}
	return b.String()
}
