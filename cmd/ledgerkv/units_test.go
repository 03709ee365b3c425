package main

import (
	"context"
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
)

// parseFlag returns the value of a flag after parsing, without running the flag's command.
func parseFlag(t *testing.T, f *flag.Flag, text string) string {
	define := func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
		flags.Var(f.Value, f.Name, f.Usage)
		return func(context.Context, *cli.Call) error { return nil }
	}
	p := cli.Program{Name: "test", Verbs: []cli.Verb{{Name: "parse", Define: define}}}
	var errs strings.Builder
	status := p.Run(t.Context(), []string{"parse", "--" + f.Name, text}, cli.Streams{Out: io.Discard, Err: &errs})
	require.Zero(t, status, errs.String())
	return f.Value.String()
}

func TestEveryFlagHasTheSameUnits(t *testing.T) {
	t.Parallel()
	isSize := regexp.MustCompile(`bytes|budget|size`)
	for _, v := range program().Verbs {
		flags := flag.NewFlagSet(v.Name, flag.ContinueOnError)
		v.Define(flags)
		flags.VisitAll(func(f *flag.Flag) {
			same := func(a, b string) { require.Equal(t, parseFlag(t, f, a), parseFlag(t, f, b), v.Name+" --"+f.Name) }
			var value any = f.Value
			if getter, ok := value.(flag.Getter); ok {
				value = getter.Get()
			}
			switch value.(type) {
			case time.Duration, *units.Lifetime:
				same("36h", "1d12h")
			case *units.TimeValue:
				same("2026-03-01T09:30:00+09:00", "2026-03-01 09:30 +0900")
			case *units.ByteSize:
				same("1536", "1.5Ki")
			case int, int64, uint, uint64:
				same("10", "010")
				same("1_000", "0x3e8")
				if isSize.MatchString(f.Name) {
					same("1536", "1.5Ki")
				}
			}
		})
	}
}

// isForATime recognizes a flag by its name, by its help, or by the values that it takes.
func isForATime(f *flag.Flag) bool {
	placeholder, usage := flag.UnquoteUsage(f)
	switch {
	case regexp.MustCompile(`(^|-)(time|date|since|until)$`).MatchString(f.Name):
		return true
	case placeholder == "time", placeholder == "date", regexp.MustCompile(`RFC ?3339|\bago\b`).MatchString(usage):
		return true
	default:
		return f.Value.Set("2026-03-01T09:30:00Z") == nil && f.Value.Set("word") != nil
	}
}

func TestEveryFlagForATimeTakesTheSameForms(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // The clock starts at midnight on 1 January 2000, in UTC.
		time.Sleep(15 * time.Hour)
		var found []string
		for _, v := range program().Verbs {
			require.NotRegexp(t, `TIME|DATE|SINCE|UNTIL`, v.Args, "%s: take a time as a flag", v.Name)
			flags := flag.NewFlagSet(v.Name, flag.ContinueOnError)
			v.Define(flags)
			flags.VisitAll(func(f *flag.Flag) {
				if !isForATime(f) {
					return
				}
				name := v.Name + " --" + f.Name
				found = append(found, name)
				require.IsType(t, new(units.TimeValue), f.Value, name)
				require.Contains(t, f.Usage, units.TimeHelp, name)
				at := f.Value.(*units.TimeValue)
				for _, text := range []string{"14:00 UTC", "16:00+02", "1h", "60 min ago", "2000-01-01 23:00 +0900"} {
					parseFlag(t, f, text)
					require.Equal(t, "2000-01-01T14:00:00Z", at.UTC().Format(time.RFC3339), "%s %s", name, text)
				}
				parseFlag(t, f, time.Now().Format("15:04"))
				require.WithinDuration(t, time.Now(), at.Time, 0, name)
				require.Equal(t, v.Name == "stream tail", at.Set("1970-01-01T00:00:00Z") == nil, name)
			})
		}
		require.Subset(t, found, []string{
			"group restore --time", "undo --time", "backup restore --time", "deletes --since", "stream tail --since",
		})
	})
}

func TestACommandSaysWhatATimeOfTodayMeans(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	s.good("put", "a/1", "v")
	noon := time.FixedZone("", (12-time.Now().UTC().Hour())*3600) // so that the date can't change during the test
	before := time.Now().In(noon)
	s.good("del", "a/1")
	clock, full := before.Format("15:04:05.999999999 -07:00"), before.Format(time.RFC3339Nano)

	listed := s.run("deletes", "--min-keys", "1", "--since", clock)
	require.Contains(t, listed.out, "a/1")
	require.Contains(t, listed.err, "--since is "+full+"\n")
	require.NotContains(t, s.run("deletes", "--since", full).err, "--since is")
	undone := s.run("undo", "a/", "--time", clock)
	require.Contains(t, undone.out, "1 created")
	require.Contains(t, undone.err, "--time is "+full+"\n")
}

func TestSettingsHaveTheUnitsOfFlags(t *testing.T) {
	t.Parallel()
	source := config.Source{Dir: t.TempDir()}
	load := func(text string) (config.Config, error) {
		require.NoError(t, os.WriteFile(source.Path(), []byte(text), 0o600))
		return source.Load()
	}
	c, err := load(`{"keep_dropped": "2d", "limits": {"memory_budget": "512MiB", "scrub_bytes_per_second": "1 MB"}}`)
	require.NoError(t, err)
	require.EqualValues(t, 48*time.Hour, c.KeepDropped)
	require.EqualValues(t, 512<<20, c.Limits.MemoryBudget)
	require.EqualValues(t, 1_000_000, *c.Limits.ScrubBytesPerSecond)
	_, err = load(`{"groups": [{"keep_bytes": "7d"}]}`)
	require.ErrorContains(t, err, "groups[0].keep_bytes: expected a number of bytes")
}

func TestTokensAndCertificatesMayBeSavedOnWindows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	good := func(args ...string) {
		got := run(args...)
		require.Zero(t, got.status, got.err)
	}
	good("cert", "ca", "--dir", dir)
	good("cert", "node", "n1", "127.0.0.1", "--dir", dir)
	good("cert", "client", "alice", "--dir", dir)
	good("cert", "revoke", in("alice.crt"), "--dir", dir)
	require.NoError(t, os.WriteFile(in("token"), []byte("secret\n"), 0o600))
	for _, name := range []string{"ca.crt", "ca.key", "ca.crl", "n1.crt", "n1.key", "token"} {
		text, err := os.ReadFile(in(name))
		require.NoError(t, err)
		characters := strings.Split(strings.ReplaceAll(string(text), "\n", " \r\n"), "")
		require.NoError(t, os.WriteFile(in(name), []byte("\xff\xfe"+strings.Join(characters, "\x00")+"\x00"), 0o600))
	}
	good("server", "--check", "--dir", in("data"), "--tls-ca", in("ca.crt"), "--tls-crl", in("ca.crl"),
		"--tls-cert", in("n1.crt"), "--tls-key", in("n1.key"))
	good("cert", "revoke", in("n1.crt"), "--dir", dir)
	token, err := (&connect.Flags{TokenFile: in("token")}).UserToken()
	require.NoError(t, err)
	require.Equal(t, "secret", token)
}

// checkEmptyArguments would refuse every value of a flag that does not print it, such as one of flag.Func.
func TestNoFlagLooksEmptyOnceItIsSet(t *testing.T) {
	t.Parallel()
	for _, v := range program().Verbs {
		flags := flag.NewFlagSet(v.Name, flag.ContinueOnError)
		v.Define(flags)
		flags.VisitAll(func(f *flag.Flag) {
			accepted := false
			for _, text := range []string{"0", "1", "0s", "1h", "a=b", "json", "all", "2026-03-01T09:30:00Z"} {
				if f.Value.Set(text) == nil {
					accepted = true
					require.NotEmpty(t, f.Value.String(), "%s --%s %s", v.Name, f.Name, text)
				}
			}
			require.True(t, accepted, "add a value for %s --%s", v.Name, f.Name)
		})
	}
}
