package secure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
)

// Options name the secret or the PEM files of an [Identity], and select which connections the identity's
// listeners accept.
type Options struct {
	// Secret is a cluster's shared secret: at least 32 random characters, as from "ledgerkv secret". Load
	// refuses a weak one. The identity trusts an authority that is derived from the secret, and issues its
	// own certificate, which never expires. A client's certificate names the user "cluster-secret". Anyone who
	// has the secret can act as any node or user.
	//
	// During a rotation, list two secrets in any order, separated by a comma or white space. The identity
	// then works with everyone who has either one. With CA, it also trusts those authorities. With Cert and
	// Key, it presents that certificate instead of its own.
	Secret string `json:"-"`
	// SecretFile is a file with the value of Secret. It is reloaded when it changes. If a secret is removed
	// from it, each Conn whose other side's certificate depends on that secret is closed within a few seconds.
	SecretFile string `json:",omitempty"`
	// Cert is the file with the certificate, followed by its intermediate certificates. Key is the
	// file with the certificate's private key. A client can omit Cert and Key if the nodes do not
	// require client certificates.
	Cert, Key string
	// CA is the file with the certificate authorities that are trusted for nodes and clients. A
	// client can omit CA to use the system's authorities.
	CA string
	// CRL is the file with the certificate revocation lists. A DER file holds one list, and a PEM
	// file can hold several. Each list must be signed by an authority in CA or by an intermediate
	// certificate in Cert. A revoked certificate is refused. If the other side's certificate is
	// revoked while a Conn is open, the Conn is closed within a few seconds. An expired list still
	// applies. A revocation stays in effect if a later file lacks it, unless its reason is certificateHold.
	// CRL can't be used with Config. Default: none.
	CRL string
	// Config is an alternative to Cert, Key and CA, for certificates that do not come from files.
	// For a node, Config must have RootCAs. It must also have either Certificates or both
	// GetCertificate and GetClientCertificate. Config.ClientCAs is used only to verify clients, not
	// other nodes, and defaults to RootCAs. [Identity.Expires] and the expiry warnings cover only
	// Config.Certificates[0].
	//
	// Load copies Config, and fails if InsecureSkipVerify or GetConfigForClient is set. Session
	// tickets are disabled. Connections require TLS 1.3, except on a [ForHTTP2WithTLS12] listener.
	// Each listener overrides ClientAuth and NextProtos according to its [Port]. When a node dials
	// a peer, Config's verification callbacks receive no verified chains.
	Config *tls.Config `json:"-"`
	// AcceptPlain makes listeners accept plaintext connections as well as TLS. It also makes
	// DialPeer fall back to plaintext if the peer does not use TLS or disconnects during the
	// handshake. Set AcceptPlain while you enable TLS on a running cluster.
	AcceptPlain bool
	// OpenToClients makes client certificates optional. A certificate that is presented is still
	// verified, and identifies the client.
	OpenToClients bool
}

// Format implements [fmt.Formatter]. It hides Secret.
func (o Options) Format(state fmt.State, _ rune) {
	type fields Options
	logging.Redact(state, (*fields)(&o), &o.Secret)
}

// Identity holds this process's certificate and the authorities that it trusts. It is safe for
// concurrent use.
type Identity struct {
	opts Options
	// node is the argument of ForNode, or "".
	node string

	// updating is held while files are read and written, and guards savedIn and saved: the directory of
	// revokedFile, and the number of its lines.
	updating sync.Mutex
	savedIn  string
	saved    int

	mu sync.Mutex
	// Guarded by mu: the loaded certificates, the versions of their files, the time of the last
	// check for changes, and the error of the last reload.
	now      *material
	versions [4]version
	lookedAt time.Time
	failure  error
	// reloading is closed when the running check of the files ends. It is nil if none is running.
	reloading chan struct{}

	// Guarded by mu: the same for Options.CRL. It is reloaded separately, so that neither a damaged list
	// nor a damaged certificate blocks the other.
	revoked    *revocations
	crlVersion version
	crlFailure error
	// watched are the open connections with the other side's certificates, if there is a CRL or a SecretFile.
	// poll runs while there are any. Guarded by mu.
	watched *connections // a pointer, because Identity has to stay comparable
	poll    *time.Timer
}

// Format implements [fmt.Formatter]. It prints only the type's name, because the fields hold its secret and keys.
func (i *Identity) Format(state fmt.State, _ rune) {
	fmt.Fprint(state, "secure.Identity")
}

// material is the content of the files. It is immutable.
type material struct {
	given *tls.Config       // a copy of Options.Config, or nil
	chain []tls.Certificate // one, or none for a client without a certificate
	pool  *x509.CertPool    // nil: the system's
	// own are the certificates of chain. expires is their earliest expiry, or zero if there are none.
	own     []*x509.Certificate
	expires time.Time
	// authorities are the certificates of pool. issuer is the one that signed one of own, or nil.
	authorities []*x509.Certificate
	issuer      *x509.Certificate
	// self has issued chain, or is nil if chain does not come from a secret.
	self *selfIssuer
}

// version identifies the state of a file, to detect changes.
type version struct {
	size     int64
	modified time.Time
}

// reloadInterval is the minimum time between checks of the files. Connections trigger the checks.
const reloadInterval = time.Second

// reloadWait is how long a connection waits for such a check.
const reloadWait = 100 * time.Millisecond

// Load returns the Identity that o describes. It fails if a file is missing or invalid, if the key
// does not match the certificate, if the certificate has expired, or if the secret is weak. If SecretFile or Key
// names no file, the error omits its value, which may be the secret itself.
func Load(o Options) (*Identity, error) {
	for _, name := range []*string{&o.Cert, &o.Key, &o.CA, &o.CRL, &o.SecretFile} { // They are read again later.
		*name = fs.Resolve(nil, *name)
	}
	return load(o, "")
}

func load(o Options, node string) (*Identity, error) {
	i := &Identity{opts: o, node: node, versions: o.versions(), crlVersion: versionOf(o.CRL), lookedAt: time.Now()}
	m, err := o.read(node)
	if err != nil {
		return nil, err
	}
	if err := o.checkExpiry(m); err != nil {
		return nil, err
	}
	if i.revoked, err = o.readRevocations(m); err != nil {
		return nil, err
	}
	i.now, i.watched = m, &connections{}
	return i, nil
}

func (o *Options) checkExpiry(m *material) error {
	if m.expires.IsZero() || !time.Now().After(m.expires) {
		return nil
	}
	return fmt.Errorf("secure: the certificate in %s has expired on %s: make a new one",
		o.source(), m.expires.UTC().Format(time.DateOnly))
}

func (o *Options) files() [4]string { return [4]string{o.Cert, o.Key, o.CA, o.SecretFile} }

// versions returns the versions of the files. A file that can't be examined has the zero version.
func (o *Options) versions() (v [4]version) {
	for i, name := range o.files() {
		v[i] = versionOf(name)
	}
	return v
}

func versionOf(name string) version {
	if name != "" {
		if info, err := os.Stat(name); err == nil {
			return version{info.Size(), info.ModTime()}
		}
	}
	return version{}
}

// read returns the material of the given node, or of a client if node is "".
func (o *Options) read(node string) (*material, error) {
	if o.Config != nil {
		return o.fromConfig()
	}
	m, err := o.readFiles()
	if err == nil && o.hasSecret() {
		err = m.addSecrets(o, node)
	}
	return m, err
}

func (o *Options) readFiles() (*material, error) {
	m := &material{}
	if (o.Cert == "") != (o.Key == "") {
		return nil, errors.New("secure: expected a certificate and its key, found one of them")
	}
	if o.Cert != "" {
		if err := m.readChain(o); err != nil {
			return nil, err
		}
	}
	if o.CA == "" {
		return m, nil
	}
	authorities, err := textfile.Read(o.CA)
	if err != nil {
		return nil, fmt.Errorf("secure: reading the authorities: %w", hideKey("Options.CA", o.CA, err))
	}
	m.pool = x509.NewCertPool()
	if !m.pool.AppendCertsFromPEM(authorities) {
		return nil, fmt.Errorf("secure: %s: expected certificates in PEM, found none", o.CA)
	}
	whole, begun := 0, bytes.Count(authorities, []byte("-----BEGIN "))
	for block, rest := pem.Decode(authorities); block != nil; block, rest = pem.Decode(rest) {
		whole++
		if a, err := x509.ParseCertificate(block.Bytes); err == nil { // the pool also skips invalid ones
			m.authorities = append(m.authorities, a)
		}
	}
	if whole < begun { // the pool skips incomplete ones, so their nodes and clients would be refused
		return nil, fmt.Errorf("secure: %s: only %d of %d certificates are complete", o.CA, whole, begun)
	}
	m.findIssuer()
	return m, nil
}

func (m *material) readChain(o *Options) error {
	cert, err := textfile.Read(o.Cert)
	if err != nil {
		return fmt.Errorf("secure: reading the certificate: %w", hideKey("Options.Cert", o.Cert, err))
	}
	key, err := textfile.Read(o.Key)
	if err != nil {
		return fmt.Errorf("secure: %w", fs.SecretFileError("Options.Key", err))
	}
	chain, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return fmt.Errorf("secure: reading the certificate %s with the key %s: %w", o.Cert, o.Key, err)
	}
	return m.setChain(chain, o.Cert)
}

// hideKey keeps a private key that was given as the name of a public file out of the error from reading that.
func hideKey(option, name string, err error) error {
	if strings.Contains(name, "PRIVATE KEY") {
		return fs.SecretFileError(option, err)
	}
	return err
}

// setChain sets this identity's certificates. source names them in errors.
func (m *material) setChain(chain tls.Certificate, source string) error {
	for _, der := range chain.Certificate {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return fmt.Errorf("secure: %s: %w", source, err)
		}
		if m.expires.IsZero() || c.NotAfter.Before(m.expires) {
			m.expires = c.NotAfter
		}
		m.own = append(m.own, c)
	}
	m.chain = []tls.Certificate{chain}
	return nil
}

// current returns the content of the files. It returns the previous content if changed files can't
// be read, for example while they are being replaced, or if reading takes longer than reloadWait.
func (i *Identity) current() *material {
	i.mu.Lock()
	if i.reloading == nil && time.Since(i.lookedAt) >= reloadInterval {
		i.reloading, i.lookedAt = make(chan struct{}), time.Now()
		go i.reload(i.reloading)
	}
	looking := i.reloading
	i.mu.Unlock()
	if looking != nil {
		select {
		case <-looking:
		case <-time.After(reloadWait):
		}
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.now
}

// reload reloads the files if they have changed. It runs in its own goroutine, because a disk may hang.
func (i *Identity) reload(done chan struct{}) {
	defer close(done)
	i.updating.Lock()
	defer i.updating.Unlock()
	i.mu.Lock()
	m, versions, revoked, crlVersion := i.now, i.versions, i.revoked, i.crlVersion
	recheck := i.crlFailure != nil
	i.mu.Unlock()
	var failure, crlFailure error
	if v := i.opts.versions(); v != versions {
		var next *material
		if next, failure = i.opts.read(i.node); failure == nil && i.opts.checkExpiry(m) == nil {
			failure = i.opts.checkExpiry(next)
		}
		if failure == nil {
			m, versions, recheck = next, v, true // the authority that signed a list may be gone
		}
	}
	changed := false
	if v := versionOf(i.opts.CRL); v != crlVersion || recheck {
		var next *revocations
		next, crlFailure = i.opts.readRevocations(m)
		if next != nil {
			crlFailure = next.keep(revoked)
		}
		if next != nil && crlFailure == nil {
			crlFailure = i.save(next)
			revoked, crlVersion, changed = next, v, true
		}
	}
	i.mu.Lock()
	earlier := i.now
	i.now, i.versions, i.failure = m, versions, failure
	i.revoked, i.crlVersion, i.crlFailure = revoked, crlVersion, crlFailure
	i.reloading = nil
	i.mu.Unlock()
	if changed || m.lacksSecretOf(earlier) {
		i.closeRevoked(earlier)
	}
}

// TakesPlain reports whether this identity's listeners accept plaintext connections. It returns
// true for a nil Identity.
func (i *Identity) TakesPlain() bool { return i == nil || i.opts.AcceptPlain }

// OpenToClients reports whether Options.OpenToClients is set. The Identity may be nil.
func (i *Identity) OpenToClients() bool { return i != nil && i.opts.OpenToClients }

// Name returns the common name of the identity's certificate. It returns "" if the Identity is nil,
// has no certificate, or gets its certificate from a callback in Options.Config.
func (i *Identity) Name() string {
	if i == nil {
		return ""
	}
	if m := i.current(); len(m.own) > 0 {
		return m.own[0].Subject.CommonName
	}
	return ""
}
