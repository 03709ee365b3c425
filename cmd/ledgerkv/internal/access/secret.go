package access

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/secure"
)

func secretVerb() cli.Verb {
	return cli.Verb{
		Name:  "secret",
		Short: "print a new random secret for a cluster",
		Long: `Prints 32 random bytes in hexadecimal. Nodes that share this secret use mutual TLS, and admit new
nodes that have it. Anyone who has the secret can act as any node or user.
docs/operations/security.md shows how to use it.`,
		Examples: [][2]string{
			{"(umask 077; @ secret > orders.secret)", "save a secret; then pass --secret-file orders.secret"},
		},
		Define: func(*flag.FlagSet) func(context.Context, *cli.Call) error {
			return func(_ context.Context, call *cli.Call) error {
				secret := make([]byte, 32)
				_, _ = rand.Read(secret) // It never fails.
				_, err := fmt.Fprintf(call.Out, "%x\n", secret)
				return err
			}
		},
	}
}

// exportAuthority implements "cert ca --from-secret".
func (c *Certificates) exportAuthority(secret *config.SecretFlag, call *cli.Call) error {
	if call.AnyGiven("cluster", "days") {
		return cli.Misuse("--cluster and --days don't apply to --from-secret")
	}
	o, err := secret.Options()
	if err != nil {
		return cli.Misuse("%v", err)
	}
	if o == (secure.Options{}) {
		return cli.Misuse("--from-secret needs --secret-file or $%s", config.SecretVariable)
	}
	_, pair, err := secure.SecretAuthority(o)
	if err != nil {
		return config.NameSettings(err, config.SecretFileSettings, "")
	}
	return c.write(AuthorityName, pair, call)
}
