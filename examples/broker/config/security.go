package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ACL holds the access control settings: whether it is enabled, and where the accounts are.
type ACL struct {
	// Enabled is aclEnable.
	Enabled bool
	// Home is rocketmqHome, and File is rocketmq.acl.plain.file. Both may be empty.
	Home, File string
	// ConfigDir is the directory of the broker's file, if it was loaded from one.
	ConfigDir string
}

// Paths returns the main file, and the directory of further files. They are in the directory conf
// of RocketMQ's home or, if no home is set, next to the broker's file.
func (a ACL) Paths() (file, dir string) {
	base, conf := a.ConfigDir, a.ConfigDir
	if home := cmp.Or(a.Home, os.Getenv("ROCKETMQ_HOME")); home != "" {
		base, conf = home, filepath.Join(home, "conf")
	}
	dir = filepath.Join(conf, "acl")
	if a.File == "" {
		return filepath.Join(conf, "plain_acl.yml"), dir
	}
	// RocketMQ appends even a path such as /conf/plain_acl.yml to its home.
	file = filepath.Join(base, a.File)
	if _, err := os.Stat(file); err != nil && filepath.IsAbs(a.File) {
		return a.File, dir
	}
	return file, dir
}

// TLSMode says which connections a port accepts.
type TLSMode int

// The modes. TLSPermissive accepts connections with and without TLS.
const (
	TLSPermissive TLSMode = iota
	TLSDisabled
	TLSEnforcing
)

// TLSFiles are the paths of PEM files: a certificate, its key, and the trusted authorities.
type TLSFiles struct{ Cert, Key, Trusted string }

// TLS has RocketMQ's tls.* settings. The zero value is its default: a port accepts plain connections,
// and TLS with a self-signed certificate.
type TLS struct {
	// Mode, Server and ClientAuth apply to the ports for clients.
	Mode       TLSMode
	Server     TLSFiles
	ClientAuth tls.ClientAuthType

	// Dial turns on TLS for connections to name servers and brokers, with Client and TrustAnyServer.
	Dial           bool
	Client         TLSFiles
	TrustAnyServer bool

	// Replication turns on TLS between the brokers of a group. With PlainReplication, peers
	// without TLS are still accepted.
	Replication      TLSFiles
	PlainReplication bool
}

// RequiresCertificates reports whether the ports for clients admit only those with a trusted certificate.
func (t TLS) RequiresCertificates() bool {
	return t.Mode == TLSEnforcing && t.ClientAuth == tls.RequireAndVerifyClientCert
}

// securityKeys are read by completeSecurity.
var securityKeys = []string{
	"aclEnable", "rocketmqHome", "rocketmq.acl.plain.file",
	"tls.config.file", "tls.enable", "tlsEnable", "useTLS", "tls.test.mode.enable",
	"tls.server.mode", "tls.server.certPath", "tls.server.keyPath", "tls.server.keyPassword",
	"tls.server.trustCertPath", "tls.server.authClient", "tls.server.need.client.auth",
	"tls.client.certPath", "tls.client.keyPath", "tls.client.keyPassword", "tls.client.trustCertPath",
	"tls.client.authServer",
	"tls.replication.mode", "tls.replication.certPath", "tls.replication.keyPath", "tls.replication.trustCertPath",
}

// isSecurityKey includes unknown tls.* keys, which are errors.
func isSecurityKey(key string) bool {
	return slices.Contains(securityKeys, key) || strings.HasPrefix(key, "tls.")
}

// LoadTLS reads a file that has only tls.* keys, and returns warnings about them too.
func LoadTLS(path string) (TLS, []string, error) {
	s := securitySettings{values: map[string]string{}, places: map[string]string{}}
	if err := s.include(path); err != nil {
		return TLS{}, nil, err
	}
	settings := s.tls()
	return settings, s.warnings, errors.Join(s.faults...)
}

// completeSecurity sets ACL and TLS. As in RocketMQ, tls.config.file overrides the other settings.
func (f *file) completeSecurity() {
	s := securitySettings{values: map[string]string{}, places: map[string]string{}}
	for key, value := range f.values {
		if isSecurityKey(key) {
			s.set(key, value, fmt.Sprintf("line %d", f.lines[key]))
		}
	}
	if path := s.values["tls.config.file"]; path != "" {
		if err := s.include(path); err != nil {
			s.fault("tls.config.file", "%v", err)
		}
	}
	c := f.config
	c.ACL = ACL{Home: s.values["rocketmqHome"], File: s.values["rocketmq.acl.plain.file"]}
	c.ACL.Enabled = s.is("aclEnable", true)
	c.TLS = s.tls()
	if c.TLS.Mode == TLSEnforcing && !c.TLS.Dial {
		s.warn("tls.server.mode", "this broker's own connections to name servers and masters need tls.enable=true")
	}
	slices.SortFunc(s.faults, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	f.faults, c.Warnings = append(f.faults, s.faults...), append(c.Warnings, s.warnings...)
}

// securitySettings are values from up to two files. Its messages never quote a value.
type securitySettings struct {
	// values and places have each key's value, and the line that sets it.
	values, places map[string]string
	faults         []error
	warnings       []string
}

func (s *securitySettings) set(key, value, place string) {
	s.values[key], s.places[key] = value, place
	if !slices.Contains(securityKeys, key) {
		near, _ := nearest(key, nil)
		s.fault(key, "there is no such key; is %s meant?", near)
	}
}

func (s *securitySettings) include(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	properties, err := parse(string(text))
	if err != nil {
		return fmt.Errorf("%s, %w", path, err)
	}
	for _, p := range properties {
		place := fmt.Sprintf("%s, line %d", path, p.line)
		if !strings.HasPrefix(p.key, "tls.") || p.key == "tls.config.file" {
			// The line is not quoted, because this could be the file of a private key.
			return fmt.Errorf("%s: expected only tls.* keys, and no further tls.config.file", place)
		}
		s.set(p.key, strings.TrimSpace(p.value), place)
	}
	return nil
}

func (s *securitySettings) fault(key, format string, args ...any) {
	s.faults = append(s.faults, fmt.Errorf("%s: %s: %s", s.places[key], key, fmt.Sprintf(format, args...)))
}

func (s *securitySettings) warn(key, text string) {
	s.warnings = append(s.warnings, fmt.Sprintf("%s: %s: %s", s.places[key], key, text))
}

// choice returns the index of a key's value, and 0 by default.
func (s *securitySettings) choice(key string, values ...string) int {
	i := slices.Index(values, strings.ToLower(cmp.Or(s.values[key], values[0])))
	if i < 0 {
		s.fault(key, "expected %s", strings.Join(values, " or "))
	}
	return max(i, 0)
}

// is reports whether a key is set explicitly to a value.
func (s *securitySettings) is(key string, want bool) bool {
	value := !want
	if text := s.values[key]; text != "" {
		if err := takeBool(&value, text); err != nil {
			s.fault(key, "%v", err)
			return false
		}
	}
	return value == want
}

func (s *securitySettings) files(prefix string) TLSFiles {
	f := TLSFiles{s.values[prefix+"certPath"], s.values[prefix+"keyPath"], s.values[prefix+"trustCertPath"]}
	if f.Cert != "" && f.Key == "" {
		s.fault(prefix+"certPath", "%skeyPath is missing", prefix)
	}
	if f.Key != "" && f.Cert == "" {
		s.fault(prefix+"keyPath", "%scertPath is missing", prefix)
	}
	return f
}

func (s *securitySettings) tls() TLS {
	t := TLS{Server: s.files("tls.server."), Client: s.files("tls.client."), Replication: s.files("tls.replication.")}
	for _, key := range []string{"tls.server.keyPassword", "tls.client.keyPassword"} {
		if s.values[key] != "" {
			s.warn(key, "it changes nothing, because only unencrypted keys can be read")
		}
	}
	s.server(&t)
	t.Dial = s.is("tls.enable", true) || s.is("tlsEnable", true) || s.is("useTLS", true)
	if t.TrustAnyServer = s.is("tls.client.authServer", false); t.TrustAnyServer && t.Dial {
		s.warn("tls.client.authServer", "the certificates of servers are not verified")
	}
	t.PlainReplication = s.choice("tls.replication.mode", "enforcing", "permissive") == 1
	if r := t.Replication; r.Cert == "" || r.Trusted == "" {
		for _, key := range securityKeys {
			if strings.HasPrefix(key, "tls.replication.") && s.values[key] != "" {
				s.fault(key, "replication with TLS needs tls.replication.certPath, keyPath and trustCertPath")
			}
		}
	}
	return t
}

func (s *securitySettings) server(t *TLS) {
	const mode, need = "tls.server.mode", "tls.server.need.client.auth"
	t.Mode = TLSMode(s.choice(mode, "permissive", "disabled", "enforcing"))
	switch noTestMode := s.is("tls.test.mode.enable", false); {
	case t.Server.Cert != "":
	case t.Mode == TLSEnforcing && noTestMode:
		s.fault(mode, "tls.server.certPath is missing")
	case t.Mode == TLSEnforcing:
		s.warn(mode, "without tls.server.certPath the certificate is self-signed, and clients can't verify it")
	case noTestMode:
		t.Mode = TLSDisabled
	}
	levels := []tls.ClientAuthType{tls.NoClientCert, tls.VerifyClientCertIfGiven, tls.RequireAndVerifyClientCert}
	t.ClientAuth = levels[s.choice(need, "none", "optional", "require")]
	switch authClient := s.is("tls.server.authClient", true); {
	case t.ClientAuth == tls.NoClientCert && authClient:
		s.warn("tls.server.authClient", "clients are asked for a certificate only with "+need)
	case t.ClientAuth != tls.NoClientCert && t.Server.Trusted == "":
		s.fault(need, "tls.server.trustCertPath is missing")
	case t.ClientAuth == tls.RequireAndVerifyClientCert && t.Mode != TLSEnforcing:
		s.warn(need, "clients without TLS need no certificate, unless "+mode+"=enforcing")
	}
}
