package rpc

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"net"
	"strings"

	"github.com/ledgerkv/ledgerkv/secure"
)

// Credentials are what a client has presented to authenticate itself.
type Credentials struct {
	// Name is the name in its certificate, or empty. Node is true if the certificate is valid for a
	// server, and is therefore a node's.
	Name string
	Node bool
	// Token is the SHA-256 of its token, zero without one.
	Token [sha256.Size]byte
	// Login is the content of the token if that is a login token.
	Login *Login
	// Embedded is set by the client port for a call of kv.Host.DB on a member of the cluster. It needs no user.
	Embedded bool
}

// WithToken returns the credentials with a token added. An empty token changes nothing.
func (c Credentials) WithToken(token string) Credentials {
	if token != "" {
		c.Token, c.Login = sha256.Sum256([]byte(token)), parseLogin(token)
	}
	return c
}

// Login is a token that a node issues for a password (docs/internals/format/state.md, "Passwords").
type Login struct {
	User string
	// Expires is in seconds since the Unix epoch.
	Expires int64
	Proof   [sha256.Size]byte
	// Pinned means that the token is not checked for expiry any more: it was valid, or extended by use, when
	// its request or stream began. It is not part of the token.
	Pinned bool
}

const loginPrefix = "lkl_"

// Token returns the text that the client presents.
func (l *Login) Token() string {
	b := append(binary.LittleEndian.AppendUint64(nil, uint64(l.Expires)), l.Proof[:]...)
	return loginPrefix + base64.RawURLEncoding.EncodeToString(append(b, l.User...))
}

// parseLogin returns nil unless token has the form of a login token.
func parseLogin(token string) *Login {
	const userAt, maxTokenBytes = 8 + sha256.Size, 256
	text, found := strings.CutPrefix(token, loginPrefix)
	if !found || len(token) > maxTokenBytes {
		return nil
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) <= userAt {
		return nil
	}
	return &Login{
		Expires: int64(binary.LittleEndian.Uint64(b)),
		Proof:   [sha256.Size]byte(b[8:]),
		User:    string(b[userAt:]),
	}
}

// Credentials returns the credentials of the client that sent the request.
func (c *Call) Credentials() Credentials { return c.conn.credentials }

// credentialsOf returns the credentials of a connection whose hello has been read.
func credentialsOf(conn net.Conn, h *hello) (c Credentials) {
	c.Name, c.Node = secure.NameOf(conn)
	return c.WithToken(h.Token)
}

// ErrTokenNeedsTLS means that the token would be sent to another machine in plaintext.
var ErrTokenNeedsTLS = errors.New(
	"a token is not sent to another machine without TLS: configure TLS with the nodes' CA certificate")

// checkToken refuses to send a token over a connection that others could read.
func checkToken(conn net.Conn, token string) error {
	to, ok := conn.RemoteAddr().(*net.TCPAddr)
	if token == "" || !ok || to.IP.IsLoopback() {
		return nil
	}
	if _, plain := conn.(*net.TCPConn); plain {
		return ErrTokenNeedsTLS
	}
	return nil
}

// AccessArgs asks for the access state.
type AccessArgs struct{}

// AccessResult is the access state as records (docs/internals/format/state.md, "Access records"), and the usage of
// the prefixes that have a quota.
type AccessResult struct {
	Version uint64
	Records []AccessRecord
	Uses    []QuotaUse
	// Newer continues Records. Only a node of release 0.11 fills it. A client can't tell such a node from a later
	// one, and would otherwise leave its passwords out of a backup.
	Newer []AccessRecord
}

// AccessRecord sets a record, or removes it.
type AccessRecord struct {
	Kind    uint8
	Name    []byte
	Record  []byte
	Removed bool
}

// QuotaUse is the usage of a prefix.
type QuotaUse struct {
	Prefix      []byte
	Bytes, Keys uint64
}

// ChangeAccessArgs changes the access state if its version is Seen, or if Seen is 0.
type ChangeAccessArgs struct {
	Seen    uint64
	Changes []AccessRecord
}

// ChangeAccessResult is the version after the change.
type ChangeAccessResult struct{ Version uint64 }

func (*AccessArgs) fields(*codec) {}

func (a *AccessResult) fields(c *codec) {
	number(c, &a.Version)
	list(c, &a.Records)
	list(c, &a.Uses)
	list(c, &a.Newer)
}

func (a *AccessRecord) fields(c *codec) {
	number(c, &a.Kind)
	c.bytes(&a.Name)
	c.bytes(&a.Record)
	c.bool(&a.Removed)
}

func (q *QuotaUse) fields(c *codec) {
	c.bytes(&q.Prefix)
	number(c, &q.Bytes)
	number(c, &q.Keys)
}

func (a *ChangeAccessArgs) fields(c *codec) {
	number(c, &a.Seen)
	list(c, &a.Changes)
}

func (a *ChangeAccessResult) fields(c *codec) { number(c, &a.Version) }

// Node returns the name that a calling node has given, or "", and whether its certificate proves that name.
// A program that only uses a node's certificate gives no name.
func (c *Call) Node() (name string, proven bool) { return c.conn.node, c.conn.nodeProven }

// proves reports whether the connection's certificate is that of the node which the hello names.
func (c *serverConn) proves(h *hello) bool {
	opts := &c.server.opts
	// CheckNode alone would pass a plaintext connection, and a user's certificate that has the name of a node.
	if h.Node == "" || h.Token != "" || !c.credentials.Node || opts.TLS == nil {
		return false
	}
	return opts.TLS.CheckNode(c.conn, h.Node, opts.Cluster) == nil
}
