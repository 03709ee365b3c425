package connect

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// The error of a request describes the outcome of that request only. A command that sends several
// must not print "nothing was done" for the last one if an earlier one did something, or may have.

// FailedAfter is the error of a step that failed after the command had done something.
func FailedAfter(done string, err error) error {
	return fmt.Errorf("%s, and then: %w", done, fault.Reason(err))
}

// FailedAfterUncertain is the error of a step that failed after an attempt with an unknown outcome.
func FailedAfterUncertain(err error) error {
	if errors.Is(err, client.ErrUncertain) {
		return err
	}
	return fmt.Errorf("%w: %w", client.ErrUncertain, FailedAfter("an attempt was not answered", err))
}

// FailedInGroup is the error of a command that goes through groups and stops at groups[i].
func FailedInGroup(groups []string, i int, err error) error {
	err = fmt.Errorf("group %s: %w", groups[i], err)
	switch i {
	case 0:
		return err
	case 1:
		return FailedAfter("it was done in group "+groups[0], err)
	}
	return FailedAfter(fmt.Sprintf("it was done in the %d groups from %s to %s", i, groups[0], groups[i-1]), err)
}
