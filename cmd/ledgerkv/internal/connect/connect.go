package connect

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/secure"
)

// EndpointsVariable is the environment variable that is used if --endpoints is not set.
const EndpointsVariable = "LEDGERKV_ENDPOINTS"

// These environment variables name the TLS files if the flags are not set.
const (
	CAVariable   = "LEDGERKV_TLS_CA"
	CertVariable = "LEDGERKV_TLS_CERT"
	KeyVariable  = "LEDGERKV_TLS_KEY"
)

// UserTokenVariable is the environment variable that holds the user's token if no flag is set.
const UserTokenVariable = "LEDGERKV_TOKEN"

// DefaultEndpoints are those of the cluster that dev starts.
const DefaultEndpoints = "127.0.0.1:7411,127.0.0.1:7421,127.0.0.1:7431"

// defaultTimeout is the default of --timeout.
const defaultTimeout = 10 * time.Second

// StatusWait returns how long to wait for a node that hangs: a third of ctx's remaining time.
func StatusWait(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline) / 3
	}
	return defaultTimeout / 3
}

// Flags holds the flags with which a verb connects to a cluster.
type Flags struct {
	endpoints, Cluster, Group string
	Timeout                   time.Duration
	TLS                       secure.Options
	secret                    config.SecretFlag
	// token and TokenFile are the values of the flags; see UserToken.
	token, TokenFile string
	// Identity is loaded from TLS, to which LoadCredentials adds the secret. It is nil without TLS.
	Identity *secure.Identity
	// nearest sends reads to the first endpoint that answers.
	nearest bool
	// dir is the value of --dir; see DefineDir.
	dir string
}

// Format implements [fmt.Formatter]. It hides the token.
func (c Flags) Format(state fmt.State, _ rune) {
	type fields Flags
	logging.Redact(state, (*fields)(&c), &c.token)
}

// Define declares the flags. group is the default of --group, or "" for all groups.
func (c *Flags) Define(flags *flag.FlagSet, group string) {
	flags.StringVar(&c.endpoints, "endpoints", "",
		"the nodes' client addresses, as `host:port,...` (default $"+EndpointsVariable+
			", or else the default ports of \"ledgerkv dev\")")
	flags.StringVar(&c.Cluster, "cluster", "",
		"connect only to nodes of the cluster with this `name` (default any cluster)")
	groupUsage := "`name` of the group"
	if group == "" {
		groupUsage += " (default all groups)"
	}
	flags.StringVar(&c.Group, "group", group, groupUsage)
	c.secret.Define(flags, "enables TLS")
	flags.StringVar(&c.TLS.CA, "tls-ca", os.Getenv(CAVariable),
		"CA certificate `file` for verifying the nodes (or set $"+CAVariable+"); enables TLS")
	flags.StringVar(&c.TLS.Cert, "tls-cert", os.Getenv(CertVariable),
		"client certificate `file` (or set $"+CertVariable+")")
	flags.StringVar(&c.TLS.Key, "tls-key", os.Getenv(KeyVariable),
		"private key `file` of the client certificate (or set $"+KeyVariable+")")
	flags.StringVar(&c.TokenFile, "token-file", "",
		"`file` containing a user's token (or set $"+UserTokenVariable+" to the token)")
	flags.StringVar(&c.token, "token", "", "a user's `token`; visible in the process list, so prefer --token-file")
	flags.DurationVar(&c.Timeout, "timeout", defaultTimeout,
		"time limit for the whole command, including retries, unless the command's help says otherwise")
}

// Named reports whether the endpoints were set explicitly, by the flag or the variable.
func (c *Flags) Named() bool { return c.endpoints != "" || os.Getenv(EndpointsVariable) != "" }

// Addresses returns the endpoints from the flag, the variable or the default, in that order.
func (c *Flags) Addresses() []string {
	text := c.endpoints
	if text == "" {
		text = os.Getenv(EndpointsVariable)
	}
	if text == "" {
		text = DefaultEndpoints
	}
	var out []string
	for _, a := range strings.Split(text, ",") {
		if a = strings.TrimSpace(a); a != "" {
			out = append(out, a)
		}
	}
	return out
}

// Open connects, and returns a context that expires after the timeout.
func (c *Flags) Open(ctx context.Context) (*client.Client, context.Context, context.CancelFunc, error) {
	cl, err := c.connect(c.Timeout)
	if err != nil {
		return nil, nil, nil, err
	}
	limited, cancel := context.WithTimeout(ctx, c.Timeout)
	return cl, limited, cancel, nil
}

// connect returns a client that gives up on a request after requestLimit.
func (c *Flags) connect(requestLimit time.Duration) (*client.Client, error) {
	if c.Timeout <= 0 {
		return nil, cli.Misuse("--timeout can't be %v: expected more than 0", c.Timeout)
	}
	if err := c.checkAddresses(); err != nil {
		return nil, err
	}
	opts := client.Options{
		Endpoints: c.Addresses(), Group: c.Group, Cluster: c.Cluster, Agent: "ledgerkv",
		RetryTimeout: requestLimit, AttemptTimeout: min(c.Timeout, 5*time.Second),
	}
	if c.nearest {
		opts.ReadFrom = client.Any
	}
	var err error
	if opts.Token, err = c.LoadCredentials(); err != nil {
		return nil, err
	}
	opts.TLS = c.Identity
	cl, err := client.Open(opts)
	if err != nil {
		return nil, cli.Misuse("%v", err)
	}
	return cl, nil
}

// LoadCredentials sets c.Identity, and returns the user's token.
func (c *Flags) LoadCredentials() (token string, err error) {
	secret, err := c.secret.Options()
	if err != nil {
		return "", cli.Misuse("%v", err)
	}
	c.TLS.Secret = secret.Secret
	c.TLS.SecretFile = secret.SecretFile
	if token, err = c.UserToken(); err == nil && c.TLS != (secure.Options{}) {
		c.Identity, err = secure.Load(c.TLS)
	}
	return token, config.NameSettings(err, config.SecretFileSettings, "--tls-key or $"+KeyVariable)
}

// maxTokenBytes is far more than the length of a token.
const maxTokenBytes = 4096

// UserToken returns the token to use, or "" if there is none.
func (c *Flags) UserToken() (string, error) {
	switch {
	case c.token != "" && c.TokenFile != "":
		return "", cli.Misuse("expected --token or --token-file, found both")
	case c.token != "":
		return c.token, nil
	case c.TokenFile == "":
		return os.Getenv(UserTokenVariable), nil
	}
	f, err := fs.OpenFile(c.TokenFile, os.O_RDONLY)
	if err != nil {
		return "", fs.SecretFileError("--token-file", err)
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxTokenBytes))
	if err != nil {
		return "", fs.SecretFileError("--token-file", err)
	}
	content, err = textfile.Normalize(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", c.TokenFile, err)
	}
	if token := strings.TrimSpace(string(content)); token != "" && !strings.ContainsAny(token, " \t\r\n") {
		return token, nil
	}
	return "", fmt.Errorf("%s: expected a token and nothing else", c.TokenFile)
}

// With runs f with a client, and attaches an exit status to its error.
func (c *Flags) With(ctx context.Context, f func(context.Context, *client.Client) error) error {
	cl, limited, cancel, err := c.Open(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	defer cl.Close()
	return c.Explain(f(limited, cl))
}

// Explain attaches an exit status and advice to an error.
func (c *Flags) Explain(err error) error {
	var compacted *client.CompactedError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, client.ErrUncertain): // first, because the cause that it wraps must not decide the status
		return cli.Exit(cli.ExitFailed, fault.Reason(err))
	case errors.Is(err, client.ErrNotFound), errors.Is(err, client.ErrNoEntry),
		errors.Is(err, client.ErrLeaseNotFound), errors.As(err, &compacted):
		return cli.Exit(cli.ExitNotFound, err)
	case errors.Is(err, client.ErrNoStream), errors.Is(err, client.ErrStreamDeleted),
		errors.As(err, new(*client.OffsetError)), errors.Is(err, stream.ErrNoConsumer):
		return cli.Exit(cli.ExitNotFound, err)
	case errors.Is(err, client.ErrWrongCluster) && !c.Named():
		return fmt.Errorf("%w\nthese are the default endpoints; select a cluster with --endpoints or $%s",
			err, EndpointsVariable)
	case errors.Is(err, client.ErrDenied):
		return c.explainDenied(err)
	case errors.Is(err, client.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return c.explainUnavailable(err)
	}
	return err
}

// explainUnavailable suggests no recovery, which would leave two clusters if the voters are only starting or cut off.
// The status knows more.
func (c *Flags) explainUnavailable(err error) error {
	if answer, ok := errors.AsType[*rpc.Error](err); ok && answer.Code == rpc.CodeNotLeader && answer.Leader != "" {
		return fmt.Errorf("%w\nthe cluster is running, but refers this command to %s; "+
			"make that node's client port reachable, or add an address that leads to it to --endpoints",
			err, text.OnLine([]byte(answer.Leader)))
	}
	return fmt.Errorf("%w\ntried %s; is the cluster running with a majority of its nodes, and are these client ports? "+
		"Start a cluster with ledgerkv dev, or select one with --endpoints or $%s\n"+
		"ledgerkv status shows which nodes are reachable, and what to do next",
		err, strings.Join(c.Addresses(), ", "), EndpointsVariable)
}

// checkAddresses refuses malformed endpoints, and characters that are invalid in an address, such
// as quotes that a shell has left in a variable.
func (c *Flags) checkAddresses() error {
	from := "--endpoints"
	if c.endpoints == "" {
		from = EndpointsVariable
	}
	addresses := c.Addresses()
	if len(addresses) == 0 {
		return cli.Misuse("%s: expected host:port,..., found nothing", from)
	}
	for _, a := range addresses {
		if err := text.CheckAddress(a); err != nil {
			return cli.Misuse("%s: expected host:port,..., %w", from, err)
		}
		if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
			return cli.Misuse("%s: expected host:port,..., found %q", from, a)
		}
	}
	return nil
}
