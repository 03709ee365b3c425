package main

import (
	"context"
	"flag"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

func manualVerb() cli.Verb {
	return cli.Verb{
		Name: "manual", Args: "DIR", Min: 1, Max: 1, Short: "write the man pages",
		Long: `Writes ledgerkv.1 and a man page for each command into DIR. DIR is created if necessary, and
existing pages are overwritten. The .deb and .rpm packages already contain the pages.`,
		Examples: [][2]string{{"@ manual ~/.local/share/man/man1", "install the pages for the current user"}},
		Define: func(*flag.FlagSet) func(context.Context, *cli.Call) error {
			return func(_ context.Context, call *cli.Call) error {
				dir := call.Args[0]
				if err := os.MkdirAll(dir, 0o755); err != nil {
					return err
				}
				for name, page := range program().ManPages(version()) {
					if err := os.WriteFile(filepath.Join(dir, name), []byte(page), 0o644); err != nil {
						return err
					}
				}
				return nil
			}
		},
	}
}
