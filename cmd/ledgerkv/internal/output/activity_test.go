package output

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// shownDuring returns what a terminal receives while run prints to stdout, which is that terminal if it is nil.
func shownDuring(t *testing.T, stdout io.Writer, run func(a *Activity, stdout io.Writer)) string {
	var screen strings.Builder
	synctest.Test(t, func(*testing.T) {
		var stderr io.Writer = &Terminal{File: &screen}
		if stdout == nil {
			stdout = stderr
		}
		a := StartActivity(&stdout, &stderr, "waiting")
		defer a.Stop()
		run(a, stdout)
	})
	return screen.String()
}

func TestAnActivityFillsOnlyTheSilence(t *testing.T) {
	require.Equal(t, "done\n", shownDuring(t, nil, func(_ *Activity, stdout io.Writer) { fmt.Fprintln(stdout, "done") }))

	screen := shownDuring(t, nil, func(a *Activity, stdout io.Writer) {
		time.Sleep(2100 * time.Millisecond)
		a.Set("read 7 keys")
		time.Sleep(time.Second)
		fmt.Fprint(stdout, "half a")
		time.Sleep(time.Minute)
		fmt.Fprintln(stdout, " line")
	})
	require.Contains(t, screen, "waiting (2s)")
	require.True(t, strings.HasSuffix(screen, "read 7 keys (3s)\r\x1b[Khalf a line\n"), "%q", screen)
}

type pausingReader struct{}

func (pausingReader) Write(p []byte) (int, error) {
	time.Sleep(time.Minute)
	return len(p), nil
}

func TestAnActivityLeavesTheScreenToAPager(t *testing.T) {
	require.Empty(t, shownDuring(t, pausingReader{}, func(_ *Activity, stdout io.Writer) {
		fmt.Fprintln(stdout, "one page")
		fmt.Fprintln(stdout, "another")
	}))
}

func TestAnActivityPrintsNothingIntoPipes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pipe strings.Builder
		var stdout, stderr io.Writer = &pipe, &pipe
		a := StartActivity(&stdout, &stderr, "waiting")
		time.Sleep(time.Minute)
		a.Stop()
		require.Empty(t, pipe.String())
	})
}

func TestTheNullDeviceIsNoTerminal(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	require.NoError(t, err)
	defer null.Close()
	require.False(t, IsTerminal(EscapeOnTerminal(null)))
}
