package main

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// authDisabled reports whether a cluster allows everything although it has users.
func authDisabled(state *access.State) bool { return state.HasUsers() && !state.AuthEnabled() }

func disabledNote() string {
	return fmt.Sprintf(`authentication is disabled, so users have no effect until "%s auth enable"`, programName())
}

func authEnableVerb() cli.Verb {
	return cli.Verb{
		Name:  "auth enable",
		Short: "enable authentication in a cluster that already has users",
		Long: `Enables authentication in a cluster that already has users. Normally, adding the first user enables
authentication. However, it stays disabled when you import or restore the first users from a cluster
that had authentication disabled. Authentication also stays disabled when the first user is added
through the etcd port of a node that sets etcd_explicit_auth.

To prevent a lockout, at least one administrator must have a password or an unexpired token. This is
not required if you connect with an administrator's certificate.`,
		Examples: [][2]string{{"@ auth enable", "enable authentication"}},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd accessCommand
			cmd.define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return cmd.change(ctx, call, "authentication is enabled", enableAuth)
			}
		},
	}
}

func enableAuth(state *access.State) ([]access.Change, error) {
	switch {
	case !state.HasUsers():
		return nil, errors.New("there are no users; adding the first one enables authentication")
	case state.AuthEnabled():
		return nil, nil
	}
	return []access.Change{access.EnableAuth()}, nil
}
