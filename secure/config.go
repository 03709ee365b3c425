package secure

import (
	"cmp"
	"crypto/tls"
	"errors"
	"slices"
)

// config returns the settings that both sides of a connection share. Session tickets are disabled,
// because they would readmit a caller whose CA is no longer trusted.
func (m *material) config() *tls.Config {
	c := m.given.Clone()
	if c == nil {
		c = &tls.Config{Certificates: m.chain, RootCAs: m.pool}
	}
	c.ClientCAs = cmp.Or(c.ClientCAs, m.pool)
	c.MinVersion, c.MaxVersion, c.NextProtos = tls.VersionTLS13, 0, nil
	c.SessionTicketsDisabled, c.DynamicRecordSizingDisabled = true, true
	return c
}

// detach replaces the lists that tls.Config.Clone shares with the original by copies. Certificate
// pools and the contents of certificates stay shared, as in crypto/tls.
func detach(c *tls.Config) *tls.Config {
	c.Certificates = slices.Clone(c.Certificates)
	c.CurvePreferences = slices.Clone(c.CurvePreferences)
	return c
}

// source names the origin of this identity's certificate, for error messages.
func (o *Options) source() string {
	if o.Cert == "" && o.hasSecret() {
		return "the certificate from the secret"
	}
	return cmp.Or(o.Cert, "Options.Config")
}

// fromConfig reads the certificates from Options.Config instead of from files.
func (o *Options) fromConfig() (*material, error) {
	c := detach(o.Config.Clone())
	switch {
	case o.hasSecret():
		return nil, errors.New("secure: expected a secret or Options.Config, found both")
	case o.files() != [4]string{} || o.CRL != "":
		return nil, errors.New("secure: expected files or Options.Config, found both")
	case c.InsecureSkipVerify || c.GetConfigForClient != nil:
		return nil, errors.New("secure: Options.Config can't have InsecureSkipVerify or GetConfigForClient, " +
			"which bypass the checks of certificates")
	}
	m := &material{given: c, pool: c.RootCAs}
	if len(c.Certificates) == 0 {
		return m, nil
	}
	return m, m.setChain(c.Certificates[0], o.source())
}

// checkNodeConfig is Identity.CheckFiles for Options.Config.
func checkNodeConfig(c *tls.Config) error {
	if c.RootCAs == nil || (len(c.Certificates) == 0 && (c.GetCertificate == nil || c.GetClientCertificate == nil)) {
		return errors.New("secure: a node's Options.Config needs RootCAs, " +
			"and either Certificates or both GetCertificate and GetClientCertificate")
	}
	return nil
}
