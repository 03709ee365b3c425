package config

import (
	"errors"
	"flag"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/secure"
)

// These environment variables pass the cluster's secret to nodes and to clients. No flag takes the secret
// itself, because other users can see a command line.
const (
	SecretVariable     = "LEDGERKV_SECRET"
	SecretFileVariable = "LEDGERKV_SECRET_FILE"
)

// SecretFlag is the flag --secret-file.
type SecretFlag struct{ file string }

// Define declares the flag.
func (f *SecretFlag) Define(flags *flag.FlagSet, purpose string) {
	flags.StringVar(&f.file, "secret-file", "", "`file` with the cluster's secret; "+purpose+
		"\n(or set $"+SecretFileVariable+" to the file, or $"+SecretVariable+" to the secret)")
}

// Options returns the secret of the flag or, without it, of the environment. The result may be zero.
func (f *SecretFlag) Options() (secure.Options, error) {
	if f.file != "" {
		return secure.Options{SecretFile: f.file}, nil
	}
	o := secure.Options{Secret: os.Getenv(SecretVariable), SecretFile: os.Getenv(SecretFileVariable)}
	if o.Secret != "" && o.SecretFile != "" {
		return secure.Options{}, errors.New(
			"expected $" + SecretVariable + " or $" + SecretFileVariable + ", found both")
	}
	return o, nil
}

// apply overrides c.SecretFile. The secret itself never gets into a Config, which is printed and saved.
func (f *SecretFlag) apply(c *Config) error {
	o, err := f.Options()
	switch {
	case err != nil:
		return err
	case o.SecretFile != "":
		c.SecretFile, err = filepath.Abs(o.SecretFile) // in the file, paths are relative to the node's directory
		return err
	case o.Secret != "":
		c.SecretFile = ""
		return nil
	}
	for _, name := range []string{SecretVariable, SecretFileVariable} {
		// The operator meant to set a secret, so the node must not start without one.
		if _, set := os.LookupEnv(name); set && c.SecretFile == "" {
			return errors.New("$" + name + ` is set, but empty: unset it, or make a secret with "ledgerkv secret"`)
		}
	}
	return nil
}

// SecretIsInVariable reports whether the node takes its secret from SecretVariable.
func (c *Config) SecretIsInVariable() bool {
	return c.SecretFile == "" && os.Getenv(SecretVariable) != ""
}

func (c *Config) hasSecret() bool { return c.SecretFile != "" || c.SecretIsInVariable() }

// UsesTLS reports whether the node has a secret or certificates.
func (c *Config) UsesTLS() bool { return c.TLS != nil || c.hasSecret() }

// Identity loads the secret and the TLS files. It returns nil if the node has neither.
func (c *Config) Identity(dir string) (*secure.Identity, error) {
	if !c.UsesTLS() {
		return nil, nil
	}
	var t TLS
	if c.TLS != nil {
		t = c.TLS.in(dir)
	}
	o := secure.Options{
		SecretFile: pathIn(dir, c.SecretFile),
		Cert:       t.Cert, Key: t.Key, CA: t.CA, CRL: t.CRL,
		AcceptPlain: t.AcceptPlain, OpenToClients: t.OpenToClients,
	}
	if c.SecretIsInVariable() {
		o.Secret = os.Getenv(SecretVariable)
	}
	identity, err := secure.Load(o)
	return identity, NameSettings(err, "--secret-file, $"+SecretFileVariable+" or secret_file",
		"--tls-key, $LEDGERKV_SERVER_TLS_KEY or tls.key")
}

// SecretFileSettings are the ways to give a command other than "server" the secret's file.
const SecretFileSettings = "--secret-file or $" + SecretFileVariable

// NameSettings makes an error of package secure name the settings for the secret's and the key's files.
func NameSettings(err error, secretFile, key string) error {
	err = fs.RenameSetting(err, "Options.SecretFile", secretFile)
	return fs.RenameSetting(err, "Options.Key", key)
}

func (c *Config) checkSecurity() error {
	switch t := c.TLS; {
	case c.hasSecret():
		if t != nil && (t.Cert == "") != (t.Key == "") {
			return errors.New("tls: expected both cert and key or neither, found one of them")
		}
	case t != nil:
		if t.Cert == "" || t.Key == "" || t.CA == "" {
			return errors.New("tls: expected cert, key and ca, found " + text.Found(t.Cert) + ", " + text.Found(t.Key) +
				" and " + text.Found(t.CA) + `: "ledgerkv cert" creates them`)
		}
	case c.Voters > 0 && !c.AllowJoin:
		return errors.New(`voters: the node has no secret: make one with "ledgerkv secret", ` +
			"and give it to every node with --secret-file or $" + SecretVariable +
			"; or, to admit anyone who reaches the peer port, set --allow-join, and off loopback also --insecure")
	}
	return nil
}
