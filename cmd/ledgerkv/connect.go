package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/fault"
	"github.com/ledgerkv/ledgerkv/internal/textfile"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/secure"
)

// endpointsVariable is the environment variable that is used if --endpoints is not set.
const endpointsVariable = "LEDGERKV_ENDPOINTS"

// These environment variables name the TLS files if the flags are not set.
const (
	caVariable   = "LEDGERKV_TLS_CA"
	certVariable = "LEDGERKV_TLS_CERT"
	keyVariable  = "LEDGERKV_TLS_KEY"
)

// userTokenVariable is the environment variable that holds the user's token if no flag is set.
const userTokenVariable = "LEDGERKV_TOKEN"

// defaultEndpoints are those of the cluster that dev starts.
const defaultEndpoints = "127.0.0.1:7411,127.0.0.1:7421,127.0.0.1:7431"

// defaultTimeout is the default of --timeout.
const defaultTimeout = 10 * time.Second

// statusWait returns how long to wait for a node that hangs: a third of ctx's remaining time.
func statusWait(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline) / 3
	}
	return defaultTimeout / 3
}

// connection holds the flags with which a verb connects to a cluster.
type connection struct {
	endpoints, cluster, group string
	timeout                   time.Duration
	tls                       secure.Options
	// token and tokenFile are the values of the flags; see userToken.
	token, tokenFile string
	// identity is loaded from the files in tls. It is nil without TLS.
	identity *secure.Identity
	// nearest sends reads to the first endpoint that answers.
	nearest bool
}

func (c *connection) define(flags *flag.FlagSet, group string) {
	flags.StringVar(&c.endpoints, "endpoints", "",
		"the nodes' client addresses, as `host:port,...` (default $"+endpointsVariable+
			", or else the default ports of \"ledgerkv dev\")")
	flags.StringVar(&c.cluster, "cluster", "",
		"connect only to nodes of the cluster with this `name` (default any cluster)")
	groupUsage := "`name` of the group"
	if group == "" {
		groupUsage += " (default all groups)"
	}
	flags.StringVar(&c.group, "group", group, groupUsage)
	flags.StringVar(&c.tls.CA, "tls-ca", os.Getenv(caVariable),
		"CA certificate `file` for verifying the nodes (or set $"+caVariable+"); enables TLS")
	flags.StringVar(&c.tls.Cert, "tls-cert", os.Getenv(certVariable),
		"client certificate `file` (or set $"+certVariable+")")
	flags.StringVar(&c.tls.Key, "tls-key", os.Getenv(keyVariable),
		"private key `file` of the client certificate (or set $"+keyVariable+")")
	flags.StringVar(&c.tokenFile, "token-file", "",
		"`file` containing a user's token (or set $"+userTokenVariable+" to the token)")
	flags.StringVar(&c.token, "token", "", "a user's `token`; visible in the process list, so prefer --token-file")
	flags.DurationVar(&c.timeout, "timeout", defaultTimeout, "how long to wait for the cluster, including retries; "+
		`long-running commands, such as "watch", "lock" and "bench", can wait longer`)
}

// named reports whether the endpoints were set explicitly, by the flag or the variable.
func (c *connection) named() bool { return c.endpoints != "" || os.Getenv(endpointsVariable) != "" }

// addresses returns the endpoints from the flag, the variable or the default, in that order.
func (c *connection) addresses() []string {
	text := c.endpoints
	if text == "" {
		text = os.Getenv(endpointsVariable)
	}
	if text == "" {
		text = defaultEndpoints
	}
	var out []string
	for _, a := range strings.Split(text, ",") {
		if a = strings.TrimSpace(a); a != "" {
			out = append(out, a)
		}
	}
	return out
}

// open connects, and returns a context that expires after the timeout.
func (c *connection) open(ctx context.Context) (*client.Client, context.Context, context.CancelFunc, error) {
	if c.timeout <= 0 {
		return nil, nil, nil, cli.Misuse("--timeout can't be %v: expected more than 0", c.timeout)
	}
	if err := c.checkAddresses(); err != nil {
		return nil, nil, nil, err
	}
	opts := client.Options{
		Endpoints: c.addresses(), Group: c.group, Cluster: c.cluster, Agent: "ledgerkv",
		RetryTimeout: c.timeout, AttemptTimeout: min(c.timeout, 5*time.Second),
	}
	if c.nearest {
		opts.ReadFrom = client.Any
	}
	var err error
	if opts.Token, err = c.loadCredentials(); err != nil {
		return nil, nil, nil, err
	}
	opts.TLS = c.identity
	cl, err := client.Open(opts)
	if err != nil {
		return nil, nil, nil, cli.Misuse("%v", err)
	}
	limited, cancel := context.WithTimeout(ctx, c.timeout)
	return cl, limited, cancel, nil
}

// loadCredentials sets c.identity, and returns the user's token.
func (c *connection) loadCredentials() (token string, err error) {
	if token, err = c.userToken(); err == nil && c.tls != (secure.Options{}) {
		c.identity, err = secure.Load(c.tls)
	}
	return token, err
}

// maxTokenBytes is far more than the length of a token.
const maxTokenBytes = 4096

// userToken returns the token to use, or "" if there is none.
func (c *connection) userToken() (string, error) {
	switch {
	case c.token != "" && c.tokenFile != "":
		return "", cli.Misuse("expected --token or --token-file, found both")
	case c.token != "":
		return c.token, nil
	case c.tokenFile == "":
		return os.Getenv(userTokenVariable), nil
	}
	f, err := os.Open(c.tokenFile)
	if err != nil {
		return "", fmt.Errorf("the token: %w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxTokenBytes))
	if err != nil {
		return "", fmt.Errorf("the token: %w", err)
	}
	text = textfile.Normalize(text)
	if token := strings.TrimSpace(string(text)); token != "" && !strings.ContainsAny(token, " \t\r\n") {
		return token, nil
	}
	return "", fmt.Errorf("%s: expected a token and nothing else", c.tokenFile)
}

// with runs f with a client, and attaches an exit status to its error.
func (c *connection) with(ctx context.Context, f func(context.Context, *client.Client) error) error {
	cl, limited, cancel, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	defer cl.Close()
	return c.explain(f(limited, cl))
}

// explain attaches an exit status and advice to an error.
func (c *connection) explain(err error) error {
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
	case errors.Is(err, client.ErrWrongCluster) && !c.named():
		return fmt.Errorf("%w\nthese are the default endpoints; select a cluster with --endpoints or $%s",
			err, endpointsVariable)
	case errors.Is(err, client.ErrDenied):
		return c.explainDenied(err)
	case errors.Is(err, client.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w\ntried %s; is the cluster running with a majority of its nodes, and are these client ports? "+
			"Start a cluster with ledgerkv dev, or select one with --endpoints or $%s\n%s",
			err, strings.Join(c.addresses(), ", "), endpointsVariable, lostMajorityHint)
	}
	return err
}

// maxInputBytes bounds what is read from standard input as one value.
const maxInputBytes = client.MaxRequestBytes

// input returns a reader of standard input that fails once ctx is done. A read from a terminal or a
// pipe can't be interrupted, so it runs in a goroutine, which ends with the program.
func input(ctx context.Context, call *cli.Call) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	go func() {
		_, err := io.Copy(w, call.In)
		w.CloseWithError(err)
	}()
	return r
}

// argument returns an argument's bytes. For "-" it reads standard input, up to the size that can be
// stored.
func argument(ctx context.Context, call *cli.Call, text string, is inputLimit) ([]byte, error) {
	if text != "-" {
		return []byte(text), nil
	}
	b, err := io.ReadAll(io.LimitReader(input(ctx, call), maxInputBytes+1))
	if err != nil {
		return nil, fmt.Errorf("reading standard input: %w", err)
	}
	if len(b) > maxInputBytes {
		return nil, is.tooLarge()
	}
	return b, nil
}

// arguments calls argument for each text. Standard input can be read only once.
func arguments(ctx context.Context, call *cli.Call, texts []string, is inputLimit) (values [][]byte, err error) {
	if i := slices.Index(texts, "-"); i >= 0 && slices.Contains(texts[i+1:], "-") {
		return nil, cli.Misuse("expected at most one - for standard input, found several")
	}
	for _, text := range texts {
		value, err := argument(ctx, call, text, is)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}
