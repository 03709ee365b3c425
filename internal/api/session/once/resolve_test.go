package once

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestARefusedRetrySettlesTheOutcomeOnlyIfEveryAttemptIsRefused(t *testing.T) {
	tooLarge := func(field string) error { return &model.InvalidError{Field: field, Err: model.ErrTooLarge} }
	for name, c := range map[string]struct {
		refusal   error
		uncertain bool
	}{
		"a limit of the store":           {tooLarge("transaction"), false},
		"a node's memory for requests":   {tooLarge("request"), true},
		"a node's memory for answers":    {tooLarge("answer"), true},
		"a closed store":                 {ErrClosed, true},
		"a failed store or a lost right": {fault.Permanent("denied"), true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				attempts := 0
				_, err := Resolve(ctx, session.Write{ID: 1, Sequence: 1}, func(context.Context) (int, error) {
					if attempts++; attempts == 1 {
						return 0, ErrUncertain
					}
					return 0, c.refusal
				})
				if attempts != 2 || !errors.Is(err, c.refusal) || errors.Is(err, ErrUncertain) != c.uncertain {
					t.Fatalf("expected 2 attempts and uncertain=%t, found %d and %v", c.uncertain, attempts, err)
				}
			})
		})
	}
}
