package keylog

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestOnlyErrorsThatNameKeysAreCut(t *testing.T) {
	for want, err := range map[string]error{
		`x: key "a/..." or "..."`:      fmt.Errorf("x: %w", Errorf("key %q or %q", `a/"b"`, "\x80token")),
		`key "...`:                     Errorf(`key "sessions/trunc`),
		`the server said {"code":"x"}`: errors.New(`the server said {"code":"x"}`),
		`kv: invalid request: key: "s:..." was deleted; nothing was done`: &model.InvalidError{
			Field: "key", Problem: `"s:token" was deleted`,
		},
	} {
		require.Equal(t, want, Err(err).Value.Resolve().String())
	}
	require.ErrorIs(t, Errorf("%w", model.ErrNotFound), model.ErrNotFound)
}
