package serve

import "github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"

// Verbs returns the commands that run nodes. The nodes report the given version.
func Verbs(version string) []cli.Verb {
	return []cli.Verb{devVerb(), serverVerb(version)}
}
