package access

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Certificates holds the flags of the cert commands, such as the directory and the validity period.
type Certificates struct {
	Dir     string
	days    int
	Replace bool
}

// AuthorityName is the base name of the certificate authority's files.
const AuthorityName = "ca"

func (c *Certificates) define(flags *flag.FlagSet, days int) {
	flags.StringVar(&c.Dir, "dir", "certs", "`directory` for certificates and keys")
	flags.IntVar(&c.days, "days", days, "number of `days` for which the certificate is valid")
	flags.BoolVar(&c.Replace, "replace", false,
		"overwrite an existing certificate and key")
}

func (c *Certificates) validFor() (time.Duration, error) {
	if c.days < 1 || c.days > 100*365 {
		return 0, cli.Misuse("--days can't be %d: expected 1 to 36500", c.days)
	}
	return time.Duration(c.days) * 24 * time.Hour, nil
}

func (c *Certificates) path(name, end string) string { return filepath.Join(c.Dir, name+end) }

// Authority loads the certificate authority from the directory.
func (c *Certificates) Authority() (*secure.Authority, error) {
	cert, err := os.ReadFile(c.path(AuthorityName, ".crt"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s does not exist: create a certificate authority first, with: %s cert ca --dir %s",
			c.path(AuthorityName, ".crt"), output.ProgramName(), output.ShellQuoted(c.Dir))
	}
	if err != nil {
		return nil, err
	}
	key, err := os.ReadFile(c.path(AuthorityName, ".key"))
	if err != nil {
		return nil, fmt.Errorf("the authority's key: %w", err)
	}
	return secure.OpenAuthority(secure.Pair{Cert: cert, Key: key})
}

// write saves a certificate and its key, and prints their paths.
func (c *Certificates) write(name string, p secure.Pair, call *cli.Call) error {
	if err := c.Save(name, p); err != nil {
		return err
	}
	_, err := fmt.Fprintf(call.Out, "wrote %s and %s\n", c.path(name, ".crt"), c.path(name, ".key"))
	return err
}

// Save writes a certificate and its key.
func (c *Certificates) Save(name string, p secure.Pair) error {
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return err
	}
	for _, end := range []string{".key", ".crt"} {
		if _, err := os.Lstat(c.path(name, end)); err == nil && !c.Replace {
			return fmt.Errorf("%s exists already: overwrite it with --replace, or choose another --dir",
				c.path(name, end))
		}
	}
	for _, f := range []struct {
		end  string
		text []byte
		mode fs.FileMode
	}{{".key", p.Key, 0o600}, {".crt", p.Cert, 0o644}} {
		if err := c.writeFile(c.path(name, f.end), f.text, f.mode); err != nil {
			return err
		}
	}
	return nil
}

func (c *Certificates) writeFile(path string, text []byte, mode fs.FileMode) error {
	return output.ReplaceFile(path, func(f *os.File) error {
		_, err := f.Write(text)
		return errors.Join(err, f.Chmod(mode))
	})
}

// checkCertificateName refuses names that are not valid file names, and the authority's name.
func checkCertificateName(name string) error {
	if name == "" || name == AuthorityName || name != filepath.Base(name) || strings.HasPrefix(name, ".") {
		return cli.Misuse("expected the name of a node or client that is also a valid file name, found %q", name)
	}
	return nil
}

func certCAVerb() cli.Verb {
	return cli.Verb{
		Name:  "cert ca",
		Short: "create a certificate authority for a cluster",
		Long: `Creates ca.crt and ca.key. Nodes and clients need ca.crt. The commands "cert node" and "cert client"
sign certificates with ca.key. Anyone who has ca.key can impersonate any node or client, so keep
that file off the nodes.

Instead of running this command, you can use your own certificate authority; see
docs/operations/security/tls.md.`,
		Examples: [][2]string{
			{"@ cert ca --cluster prod", "create a CA in ./certs"},
			{"@ cert ca --secret-file orders.secret",
				"write the CA of a cluster with a secret, to issue certificates for its clients"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var c Certificates
			c.define(flags, 10*365)
			cluster := flags.String("cluster", "ledgerkv", "`name` of the cluster, as in the nodes' settings")
			derive := flags.Bool("from-secret", false,
				"write the CA that nodes derive from their secret, not a new one")
			var secret config.SecretFlag
			secret.Define(flags, "the flag implies --from-secret")
			return func(_ context.Context, call *cli.Call) error {
				if *derive || call.AnyGiven("secret-file") {
					return c.exportAuthority(&secret, call)
				}
				validFor, err := c.validFor()
				if err != nil {
					return err
				}
				_, pair, err := secure.NewAuthority(*cluster, validFor)
				if err != nil {
					return err
				}
				return c.write(AuthorityName, pair, call)
			}
		},
	}
}

func certNodeVerb() cli.Verb {
	return cli.Verb{
		Name: "cert node", Args: "ID HOST...", Min: 2, Max: -1,
		Short: "create a node certificate",
		Long: `Creates ID.crt and ID.key for the node named ID. Each HOST is a DNS name or IP address that clients
use to reach the node.`,
		Examples: [][2]string{
			{"@ cert node n1 host-a 10.0.0.1", "create certs/n1.crt and certs/n1.key"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var c Certificates
			c.define(flags, 365)
			join := flags.Bool("join", false,
				`let the node join with "ledgerkv server --seeds", even if the existing members do not set allow_join`)
			return func(_ context.Context, call *cli.Call) error {
				return c.issue(call, func(a *secure.Authority, validFor time.Duration) (secure.Pair, error) {
					if *join {
						return a.JoiningNode(call.Args[0], call.Args[1:], validFor)
					}
					return a.Node(call.Args[0], call.Args[1:], validFor)
				})
			}
		},
	}
}

func certClientVerb() cli.Verb {
	return cli.Verb{
		Name: "cert client", Args: "NAME", Min: 1, Max: 1,
		Short: "create a client certificate",
		Long: `Creates NAME.crt and NAME.key. The certificate identifies a client as the user NAME, unless the
client also sends a token or logs in with a password.`,
		Examples: [][2]string{
			{"@ cert client alice", "create certs/alice.crt and certs/alice.key"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var c Certificates
			c.define(flags, 365)
			return func(_ context.Context, call *cli.Call) error {
				return c.issue(call, func(a *secure.Authority, validFor time.Duration) (secure.Pair, error) {
					return a.Client(call.Args[0], validFor)
				})
			}
		},
	}
}

// issue creates a certificate for the name in the first argument.
func (c *Certificates) issue(call *cli.Call, make func(*secure.Authority, time.Duration) (secure.Pair, error)) error {
	if err := checkCertificateName(call.Args[0]); err != nil {
		return err
	}
	validFor, err := c.validFor()
	if err != nil {
		return err
	}
	a, err := c.Authority()
	if err != nil {
		return err
	}
	pair, err := make(a, validFor)
	if err != nil {
		return err
	}
	return c.write(call.Args[0], pair, call)
}
