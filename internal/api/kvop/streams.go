package kvop

import (
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxCursors is how many cursors one wait can have.
const maxCursors = 1 << 14

// ValidateStreamRead returns an error that joins one *InvalidError for each invalid field, or nil.
func ValidateStreamRead(o model.StreamReadOptions) error {
	return errors.Join(notNegative("limit", o.Limit), notNegative("max bytes", o.MaxBytes),
		notNegative("wait", o.Wait), o.Level.Validate())
}

// ValidateStreamList returns an error that joins one *InvalidError for each invalid field, or nil.
func ValidateStreamList(o model.StreamListOptions) error {
	var prefix, after error
	if len(o.Prefix) > kvlimit.MaxStreamNameBytes {
		prefix = &model.InvalidError{Field: "prefix", Err: model.ErrTooLarge,
			Problem: kvlimit.Excess("bytes", kvlimit.MaxStreamNameBytes, len(o.Prefix))}
	}
	if len(o.After) > kvlimit.MaxStreamNameBytes {
		after = &model.InvalidError{Field: "after", Err: model.ErrTooLarge,
			Problem: kvlimit.Excess("bytes", kvlimit.MaxStreamNameBytes, len(o.After))}
	}
	return errors.Join(prefix, after, notNegative("limit", o.Limit), o.Level.Validate())
}

// ValidateStreamWait returns an error that joins one *InvalidError for each invalid field, or nil.
func ValidateStreamWait(o model.StreamWaitOptions) error {
	return errors.Join(validateCursors(o.Cursors), notNegative("wait", o.Wait), notNegative("max bytes", o.MaxBytes),
		o.Level.Validate())
}

func validateCursors(cursors []model.StreamCursor) error {
	if len(cursors) == 0 {
		return &model.InvalidError{Field: "cursors", Problem: "expected at least one, found none"}
	}
	if len(cursors) > maxCursors {
		return &model.InvalidError{Field: "cursors", Err: model.ErrTooLarge,
			Problem: kvlimit.Excess("cursors", maxCursors, len(cursors))}
	}
	for i := range cursors {
		if err := model.ValidateStream(cursors[i].Stream); err != nil {
			return fmt.Errorf("cursor %d: %w", i, err)
		}
	}
	return nil
}

func notNegative[T int | time.Duration](field string, value T) error {
	if value >= 0 {
		return nil
	}
	return &model.InvalidError{Field: field, Problem: fmt.Sprintf("expected at least 0, found %v", value)}
}
