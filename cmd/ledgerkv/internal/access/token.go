package access

import (
	"context"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// TokenJSON is a token as it is printed. Token is the secret itself, which only the command that
// created it knows.
type TokenJSON struct {
	ID      string    `json:"id"`
	User    string    `json:"user"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires,omitzero"`
	Token   string    `json:"token,omitempty"`
}

// DescribeToken returns a token's row in a listing.
func DescribeToken(t access.Token) TokenJSON {
	out := TokenJSON{ID: t.ID(), User: t.User, Expires: t.Expires}
	if !t.IsPassword() {
		out.Created = t.Created
	}
	return out
}

// newToken is a token that this command creates. text is empty until make is called.
type newToken struct {
	access.Token
	text string
}

// make generates the token. Later calls do nothing.
func (n *newToken) make(user string) {
	if n.text != "" {
		return
	}
	n.text = rights.NewToken()
	n.Hash, n.User, n.Created = access.HashToken(n.text), user, time.Now().UTC().Truncate(time.Second)
}

// describe returns the token for printing, or nil if none was generated.
func (n *newToken) describe() *TokenJSON {
	if n.text == "" {
		return nil
	}
	j := DescribeToken(n.Token)
	j.Token = n.text
	return &j
}

// print writes only the token to standard output, so that it can be redirected to a file, and the
// details to standard error.
func (n *newToken) print(call *cli.Call) error {
	until := "forever"
	if !n.Expires.IsZero() {
		until = "until " + formatTableTime(n.Expires, "")
	}
	fmt.Fprintf(call.Err, "This is the token %s of %s, valid %s. It can't be printed again: "+
		"keep it in a file that others can't read, for --token-file.\n", n.Hash.ID(), n.User, until)
	_, err := fmt.Fprintln(call.Out, n.text)
	return err
}

func tokenCreateVerb() cli.Verb {
	return cli.Verb{
		Name: "token create", Args: "USER", Min: 1, Max: 1,
		Short: "create a token for a user",
		Long: `Creates a token for USER and prints it. The cluster stores only the token's hash, so the token
cannot be printed again. With authentication enabled, a client that presents the token acts as USER,
even if the client's certificate names another user.

A user can have several tokens. To rotate one, create a new token, deploy it, and revoke the old
one.`,
		Examples: [][2]string{
			{"(umask 077; @ token create billing --expires 90d > billing.token)", "save a token for --token-file"},
			{"@ token create alice", "create a token that never expires"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the user does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd Command
			var expires units.Lifetime
			cmd.Define(flags)
			flags.Var(&expires, "expires", "`lifetime` of the token, such as 90d or 12h (default unlimited)")
			return func(ctx context.Context, call *cli.Call) error {
				return cmd.with(ctx, func(ctx context.Context, c *client.Client) error {
					var token newToken
					token.make(call.Args[0])
					if expires != 0 {
						token.Expires = token.Created.Add(time.Duration(expires))
					}
					err := c.UpdateAccess(ctx, func(state *access.State) ([]access.Change, error) {
						_, err := userOf(state, token.User)
						return []access.Change{access.SetToken(token.Token)}, err
					})
					switch {
					case err != nil:
						return err
					case cmd.out == output.JSON:
						return output.WriteJSON(call.Out, token.describe())
					}
					return token.print(call)
				})
			}
		},
	}
}

func tokenListVerb() cli.Verb {
	return cli.Verb{
		Name: "token list", Args: "[USER]", Max: 1,
		Short: "list tokens",
		Long: `Prints the ID, user, creation time and expiry of every token. If you name a USER, only that user's
tokens are listed. The tokens themselves are not stored. Passwords are listed too: an entry with the
ID password:USER is that user's password for the etcd port and the console.`,
		Examples: [][2]string{
			{"@ token list", "print a table"},
			{"@ token list alice -o json", `prints {"tokens":[{"id","user","created","expires"}]}`},
		},
		Define: defineList("tokens", describeTokens, printTokens),
	}
}

// describeTokens returns the tokens of the given users, or of all if there are none.
func describeTokens(state *access.State, users []string) []TokenJSON {
	tokens := []TokenJSON{}
	for _, t := range state.Tokens() {
		if len(users) == 0 || slices.Contains(users, t.User) {
			tokens = append(tokens, DescribeToken(t))
		}
	}
	return tokens
}

func printTokens(w io.Writer, tokens []TokenJSON) {
	fmt.Fprintln(w, "ID\tUSER\tCREATED\tEXPIRES")
	for _, t := range tokens {
		expires := formatTableTime(t.Expires, "never")
		if !t.Expires.IsZero() && time.Now().After(t.Expires) {
			expires += " (expired)"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", t.ID, t.User, formatTableTime(t.Created, "-"), expires)
	}
}

func tokenRevokeVerb() cli.Verb {
	return cli.Verb{
		Name: "token revoke", Args: "ID...", Min: 1, Max: -1,
		Short: "revoke tokens",
		Long: `Revokes tokens. Each argument is an ID from "token list", or the token itself. With
authentication enabled, each node rejects the token as soon as that node has applied the revocation.
From then on, watches and log reads that use the token get no newer data. Those watches and reads
end within about a second, unless the node is still waiting to send older data.

While authentication is enabled, the command fails if no administrator would be left with an
unexpired token or a password. This check is skipped if you connect with a certificate from "cert
client".`,
		Examples: [][2]string{
			{"@ token revoke 3f9a01c4", "revoke a token by its ID"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the token does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd Command
			cmd.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return cmd.change(ctx, call, "revoked", func(state *access.State) ([]access.Change, error) {
					var changes []access.Change
					for _, arg := range call.Args {
						tokens, err := FindTokens(state, arg)
						if err != nil {
							return nil, err
						}
						for _, t := range tokens {
							changes = append(changes, access.RemoveToken(t.Hash))
						}
					}
					return changes, nil
				})
			}
		},
	}
}

// FindTokens finds a token by its full text, by its ID, or by a longer prefix of its hash. After a
// restore, a user can have several passwords. They share one ID, for which all are returned.
func FindTokens(state *access.State, arg string) ([]access.Token, error) {
	if t, ok := state.Token(access.HashToken(arg)); ok {
		return []access.Token{t}, nil
	}
	var found []access.Token
	for _, t := range state.Tokens() {
		matches := len(arg) >= len(t.Hash.ID()) &&
			strings.HasPrefix(hex.EncodeToString(t.Hash[:]), strings.ToLower(arg))
		if t.IsPassword() {
			matches = arg == t.ID()
		}
		if matches {
			found = append(found, t)
		}
	}
	switch {
	case len(found) == 0:
		return nil, notFoundError("there is no token %s", arg)
	case len(found) == 1 || found[0].IsPassword():
		return found, nil
	}
	return nil, fmt.Errorf("%d tokens begin with %s: use a longer prefix of one: %x, %x",
		len(found), arg, found[0].Hash, found[1].Hash)
}
