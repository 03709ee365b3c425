package serve

import (
	"flag"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

func TestRestartsInPlaceComesFromTheFlagTheFileOrTheEnvironment(t *testing.T) {
	for name, x := range map[string]struct {
		args, variable string
		file           *bool
		want           bool
	}{
		"default":            {},
		"flag":               {args: "--restarts-in-place", want: true},
		"file":               {file: new(true), want: true},
		"variable":           {variable: "true", want: true},
		"flag over file":     {args: "--restarts-in-place=false", file: new(true)},
		"file over variable": {file: new(false), variable: "true"},
	} {
		t.Setenv("LEDGERKV_SERVER_RESTARTS_IN_PLACE", x.variable)
		var f config.Flags
		flags := flag.NewFlagSet("server", flag.ContinueOnError)
		f.Define(flags)
		require.NoError(t, flags.Parse(strings.Fields(x.args)), name)
		c := &config.Config{RestartsInPlace: x.file}
		require.NoError(t, f.Apply(c), name)
		opts, err := hostOptionsWith(nil, t.TempDir(), "", c, slog.Default())
		require.NoError(t, err, name)
		require.Equal(t, x.want, opts.Node.RestartsInPlace, name)
	}
	t.Setenv("LEDGERKV_SERVER_RESTARTS_IN_PLACE", "maybe")
	require.ErrorContains(t, new(config.Flags).Apply(new(config.Config)), "expected true or false")
}
