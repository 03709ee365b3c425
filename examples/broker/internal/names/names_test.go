package names_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
)

func TestNames(t *testing.T) {
	t.Parallel()
	long := func(n int) string { return strings.Repeat("x", n) }
	for _, c := range []struct {
		check          func(string) error
		valid, invalid []string
	}{
		{
			names.Topic, []string{"aZ09_-%|", "%RETRY%g", "%DLQ%g", long(127)},
			[]string{"", "a/b", "a b", "a\n", "é", "\xff", "%RETRY%", "%DLQ%", "%DLQ%a/b", long(128), long(1 << 20)},
		},
		{names.Topic, []string{"%RETRY%a.b", "%DLQ%a.b"}, []string{"a.b", "%DLQ%" + long(123)}},
		{names.Group, []string{"ns%g", "a.b", "a:é b", long(255)}, []string{"", "a/b", "a\x01", "\xff", long(256)}},
		{names.Client, []string{"10.0.0.1@a/b c#1", long(255)}, []string{"", "a\x1b[2J", "a\x00", long(256)}},
	} {
		for _, name := range c.valid {
			require.NoError(t, c.check(name))
		}
		for _, name := range c.invalid {
			err := c.check(name)
			require.ErrorIs(t, err, names.ErrInvalid)
			require.Less(t, len(err.Error()), 300)
		}
	}
}
