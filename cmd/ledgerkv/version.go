package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node"
)

// A release sets these with the linker's flag -X. Other builds use what the go command recorded.
var releaseVersion, releaseCommit string

// build identifies the source of a binary. A field that was not recorded is "unknown".
type build struct{ version, commit string }

// version returns the version of this binary.
func version() string { return thisBuild().version }

func thisBuild() build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	b := buildOf(info)
	return build{cmp.Or(releaseVersion, b.version), cmp.Or(releaseCommit, b.commit)}
}

// buildOf finds the commit in the VCS settings, which a build in a checkout records, or else in a
// pseudo-version, which `go install` records for an untagged commit.
func buildOf(info *debug.BuildInfo) build {
	b := build{version: info.Main.Version}
	if m := regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(\+|$)`).FindStringSubmatch(b.version); m != nil {
		b.commit = m[1]
	}
	modified := false
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision" && len(s.Value) >= 12:
			b.commit = s.Value[:12]
		case s.Key == "vcs.modified":
			modified = s.Value == "true"
		}
	}
	if b.version == "(devel)" && b.commit != "" {
		b.version += "-" + b.commit
	}
	if modified && b.commit != "" {
		b.commit += "+dirty"
	}
	return build{cmp.Or(b.version, "unknown"), cmp.Or(b.commit, "unknown")}
}

func versionVerb() cli.Verb {
	return cli.Verb{
		Name: "version", Short: "print the version",
		Long: `Prints the program's version, its Go version and its source commit. The output also shows the
highest log entry format and the lowest peer protocol version that the program supports. The commit
is "unknown" if the build did not record it. If the commit ends in +dirty, the source had
uncommitted changes.`,
		Examples: [][2]string{
			{"@ version", "print the version"},
			{"@ version -o json", `prints {"commit","format","go","protocol","version"}`},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var out output.Format
			out.Define(flags)
			return func(_ context.Context, call *cli.Call) error {
				b := thisBuild()
				if out == output.JSON {
					return output.WriteJSON(call.Out, map[string]any{"version": b.version, "commit": b.commit,
						"format": config.HighestFormat, "protocol": node.ProtocolVersion, "go": runtime.Version()})
				}
				_, err := fmt.Fprintf(call.Out, "ledgerkv %s, format %d, protocol %d, %s %s/%s, commit %s\n", b.version,
					config.HighestFormat, node.ProtocolVersion,
					runtime.Version(), runtime.GOOS, runtime.GOARCH, b.commit)
				return err
			}
		},
	}
}
