package fault

import (
	"errors"
	"fmt"
)

// ErrCatchingUp is wrapped by the errors of a replica that will serve again once it has fetched the log.
var ErrCatchingUp = errors.New("the replica is catching up")

// Progress is wrapped by the error of a replica that is copying its data, and says how far that has come.
type Progress struct {
	// Step is a phrase such as "receiving a snapshot".
	Step string
	// Done and Total are bytes. Total is 0 if it is unknown.
	Done, Total uint64
}

// Error describes the progress.
func (p *Progress) Error() string {
	const mebibyte = 1 << 20
	if p.Total == 0 {
		return fmt.Sprintf("%s, %.1f MiB so far", p.Step, float64(p.Done)/mebibyte)
	}
	return fmt.Sprintf("%s, %.1f of %.1f MiB", p.Step, float64(p.Done)/mebibyte, float64(p.Total)/mebibyte)
}
